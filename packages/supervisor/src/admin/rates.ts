import { type NodeTraffic, quantile, round } from '../metrics/node-traffic.ts';
import type { BalancerFigures, HistoryPoint, NodeFigures } from '../status/api-types.ts';
import type { ClusterTotals, CurrentUsage } from '../status/cluster-metrics.ts';

/** How often `Rates.read` must be called. */
export const readEveryMs = 1_000;
/** Balancers report once a second, unsynchronized. A two-second window smooths the jitter. */
const windowReadings = 2;
const pointsMax = 600;

interface RateSample {
  /** On the monotonic clock. */
  readonly at: number;
  readonly traffic: ReadonlyMap<string, NodeTraffic>;
  readonly requests: ReadonlyMap<string, number>;
  readonly uses: ReadonlyMap<string, CurrentUsage | null>;
}

export interface ProcessNames {
  readonly nodes: readonly string[];
  readonly balancers: readonly string[];
}

const idle: NodeFigures = {
  ...{ requestsPerSecond: 0, errorsPerSecond: 0, latencyMs: null, cpu: 0, loopLagMs: 0, memoryBytes: 0 },
};

/** Turns running totals into rates, once a second (`readEveryMs`), and keeps the last ten minutes of them. */
export class Rates {
  readonly #figures: ClusterTotals;
  readonly #readings: RateSample[] = [];
  readonly #points: HistoryPoint[] = [];
  nodes: Readonly<Record<string, NodeFigures>> = {};
  balancers: Readonly<Record<string, BalancerFigures>> = {};

  constructor(figures: ClusterTotals) {
    this.#figures = figures;
  }

  /** The oldest first. */
  get history(): readonly HistoryPoint[] {
    return this.#points;
  }

  read({ nodes, balancers }: ProcessNames): void {
    const now: RateSample = {
      at: performance.now(),
      traffic: new Map(nodes.map((node) => [node, this.#figures.nodeTraffic(node)])),
      requests: new Map(balancers.map((name) => [name, this.#figures.balancerRequests(name)])),
      uses: new Map([...nodes, ...balancers].map((name) => [name, this.#figures.process(name)])),
    };
    this.#readings.push(now);
    const [before] = this.#readings;
    if (this.#readings.length > windowReadings) this.#readings.shift();
    if (before === undefined || before === now) return;
    this.nodes = Object.fromEntries(nodes.map((node) => [node, nodeFigures(node, before, now)]));
    this.balancers = Object.fromEntries(balancers.map((name) => [name, balancerFigures(name, before, now)]));
    this.#points.push({ at: Date.now(), nodes: this.nodes });
    if (this.#points.length > pointsMax) this.#points.shift();
  }
}

function nodeFigures(node: string, before: RateSample, now: RateSample): NodeFigures {
  const [was, is] = [before.traffic.get(node), now.traffic.get(node)];
  const use = { ...useOf(node, before, now), loopLagMs: round(now.uses.get(node)?.loopLagMs ?? 0) };
  if (was === undefined || is === undefined) return { ...idle, ...use };
  const seconds = (now.at - before.at) / 1_000;
  const buckets = is.buckets.map((count, at) => count - (was.buckets[at] ?? 0));
  return {
    requestsPerSecond: round((is.requests - was.requests) / seconds),
    errorsPerSecond: round((is.errors - was.errors) / seconds),
    latencyMs: buckets.some((count) => count > 0)
      ? { p50: quantile(buckets, 0.5), p99: quantile(buckets, 0.99) }
      : null,
    ...use,
  };
}

function balancerFigures(name: string, before: RateSample, now: RateSample): BalancerFigures {
  const requests = (now.requests.get(name) ?? 0) - (before.requests.get(name) ?? 0);
  return { requestsPerSecond: round((1_000 * requests) / (now.at - before.at)), ...useOf(name, before, now) };
}

function useOf(
  name: string,
  before: RateSample,
  now: RateSample,
): { readonly cpu: number; readonly memoryBytes: number } {
  const [was, is] = [before.uses.get(name), now.uses.get(name)];
  if (was === undefined || was === null || is === undefined || is === null) {
    return { cpu: 0, memoryBytes: is?.memoryBytes ?? 0 };
  }
  // A restarted process counts from zero.
  const spent = is.cpuSeconds < was.cpuSeconds ? is.cpuSeconds : is.cpuSeconds - was.cpuSeconds;
  return { cpu: round((1_000 * spent) / (now.at - before.at)), memoryBytes: is.memoryBytes };
}
