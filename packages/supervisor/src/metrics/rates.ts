import { formatUpstream, latencyBoundsMs } from '@limpet/core';
import type { BalancerFigures, HistoryPoint, HistoryRange, NodeFigures, TrafficRates } from '../base/api-types.ts';
import type { ClusterMetrics, CurrentUsage } from './cluster-metrics.ts';
import { type NodeTraffic, quantile, round } from './traffic.ts';

type RateSource = Pick<ClusterMetrics, 'totalTraffic' | 'nodeTraffic' | 'balancerRequests' | 'process'>;

/** How often `Rates.read` is called, unless the cluster is quiet. */
export const readEveryMs = 1_000;
/** Balancers report once a second, unsynchronized. A two-second window smooths the jitter. */
const windowReadings = 2;
const pointsMax = 600;
const longPointsMax = 360;

interface RateSample {
  /** On the monotonic clock. */
  readonly at: number;
  readonly epochMs: number;
  readonly total: NodeTraffic;
  readonly nodes: ReadonlyMap<string, NodeTraffic>;
  readonly upstreams: ReadonlyMap<string, NodeTraffic>;
  readonly requests: ReadonlyMap<string, number>;
  readonly uses: ReadonlyMap<string, CurrentUsage | null>;
}

export interface ProcessNames {
  readonly nodes: readonly string[];
  readonly balancers: readonly string[];
  readonly upstreams: readonly { readonly pool: string; readonly name: string }[];
}

const idle: TrafficRates = { requestsPerSecond: 0, clientErrorsPerSecond: 0, errorsPerSecond: 0, latencyMs: null };

/** Turns running totals into rates, once a second (`readEveryMs`), and keeps their history. */
export class Rates {
  readonly #figures: RateSource;
  readonly #readings: RateSample[] = [];
  readonly #points: HistoryPoint[] = [];
  readonly #long = { '1h': new LongHistory(3_600_000), '24h': new LongHistory(24 * 3_600_000) };
  balancers: Readonly<Record<string, BalancerFigures>> = {};

  constructor(figures: RateSource) {
    this.#figures = figures;
  }

  get current(): Omit<HistoryPoint, 'at'> {
    return this.#points.at(-1) ?? { nodes: {}, upstreams: {}, total: idle };
  }

  /** The oldest first. */
  history(range: HistoryRange): readonly HistoryPoint[] {
    return range === '10m' ? this.#points : this.#long[range].points;
  }

  read({ nodes, balancers, upstreams }: ProcessNames, nowMs = performance.now()): void {
    const figures = this.#figures;
    // Each status of a cluster that has been idle brings new reports. A rate over a shorter time would mostly show chance.
    if (nowMs - (this.#readings.at(-1)?.at ?? Number.NEGATIVE_INFINITY) < readEveryMs / 2) return;
    const now: RateSample = {
      at: nowMs,
      epochMs: Date.now(),
      total: figures.totalTraffic(),
      nodes: new Map(nodes.map((node) => [node, figures.nodeTraffic(node)])),
      upstreams: new Map(
        upstreams.map(({ pool, name }) => [`${pool}/${name}`, figures.nodeTraffic(formatUpstream(pool, name))]),
      ),
      requests: new Map(balancers.map((name) => [name, figures.balancerRequests(name)])),
      uses: new Map([...nodes, ...balancers].map((name) => [name, figures.process(name)])),
    };
    for (const history of Object.values(this.#long)) history.add(now);
    this.#readings.push(now);
    const [before] = this.#readings;
    if (this.#readings.length > windowReadings) this.#readings.shift();
    if (before === undefined || before === now) return;
    this.balancers = Object.fromEntries(balancers.map((name) => [name, balancerFigures(name, before, now)]));
    this.#points.push(pointOf(before, now));
    // A quiet cluster has fewer points in the same time.
    while (
      this.#points.length > pointsMax ||
      now.epochMs - (this.#points[0]?.at ?? now.epochMs) > pointsMax * readEveryMs
    )
      this.#points.shift();
  }
}

/** Each point comes from the totals at both ends of its interval, because percentiles cannot be averaged. */
class LongHistory {
  readonly #intervalMs: number;
  readonly #points: HistoryPoint[] = [];
  #start: RateSample | null = null;
  #latest: RateSample | null = null;

  constructor(spanMs: number) {
    this.#intervalMs = spanMs / longPointsMax;
  }

  add(sample: RateSample): void {
    this.#latest = sample;
    this.#start ??= sample;
    if (sample.at - this.#start.at < this.#intervalMs - readEveryMs / 2) return;
    this.#points.push(pointOf(this.#start, sample));
    if (this.#points.length > longPointsMax) this.#points.shift();
    this.#start = sample;
  }

  /** The last point may cover an unfinished interval. */
  get points(): readonly HistoryPoint[] {
    const [start, latest] = [this.#start, this.#latest];
    if (start === null || latest === null || latest.at - start.at < windowReadings * readEveryMs) return this.#points;
    return [...this.#points, pointOf(start, latest)];
  }
}

function pointOf(before: RateSample, now: RateSample): HistoryPoint {
  const seconds = (now.at - before.at) / 1_000;
  const nodes = [...now.nodes].map(([node, traffic]): [string, NodeFigures] => [
    node,
    {
      ...ratesOf(before.nodes.get(node), traffic, seconds),
      ...useOf(node, before, now),
      loopLagMs: round(now.uses.get(node)?.loopLagMs ?? 0),
    },
  ]);
  const upstreams = [...now.upstreams].map(([name, traffic]) => [
    name,
    ratesOf(before.upstreams.get(name), traffic, seconds),
  ]);
  return {
    at: now.epochMs,
    nodes: Object.fromEntries(nodes),
    upstreams: Object.fromEntries(upstreams),
    total: ratesOf(before.total, now.total, seconds),
  };
}

function ratesOf(was: NodeTraffic | undefined, is: NodeTraffic, seconds: number): TrafficRates {
  if (was === undefined) return idle;
  const buckets = is.buckets.map((count, at) => count - (was.buckets[at] ?? 0));
  const waits = is.waitBuckets.map((count, at) => count - (was.waitBuckets[at] ?? 0));
  // To thousandths, so that a single error in the longest interval does not become 0.
  const rateOf = (count: number): number => Math.round((1_000 * count) / seconds) / 1_000;
  return {
    requestsPerSecond: rateOf(is.requests - was.requests),
    clientErrorsPerSecond: rateOf(is.clientErrors - was.clientErrors),
    errorsPerSecond: rateOf(is.errors - was.errors),
    latencyMs: buckets.some((count) => count > 0)
      ? { p50: quantile(buckets, 0.5), p99: quantile(buckets, 0.99) }
      : null,
    ...(waits.some((count) => count > 0) && { queueWaitMs: { p50: waitOf(waits, 0.5), p99: waitOf(waits, 0.99) } }),
  };
}

/** Nearly all requests of the first bucket have not waited at all, so it is not interpolated. */
function waitOf(buckets: readonly number[], share: number): number {
  const ms = quantile(buckets, share);
  return ms <= (latencyBoundsMs[0] ?? 0) ? 0 : ms;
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
