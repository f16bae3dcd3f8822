import {
  addCounts,
  type NodeCounters,
  noCounts,
  type ProcessUsage,
  type RepositoryCounters,
  repositoryMetrics,
  type WorkerCounters,
  workerMetrics,
} from '@limpet/core';
import { type Pace, watchUsage } from '@limpet/system';
import type { WorkerStats } from '../base/control-server.ts';
import { addNodeCounters, CumulativeTotals, type NodeTraffic, noTraffic, TrafficTotals, trafficOf } from './traffic.ts';

/** The resource use of a process's current incarnation. */
export interface CurrentUsage {
  readonly cpuSeconds: number;
  readonly memoryBytes: number;
  /** The longest event loop delay in the last reporting interval, usually half a second. */
  readonly loopLagMs: number;
}

/** A node's queue, over all balancers. */
export interface QueueFigures {
  readonly waiting: number;
  /** A running total. */
  readonly refused: number;
}

/** A nearly full store fails and recovers often. */
const refusalLastsMs = 60_000;

const refusedWritesOf = ({ log, work }: WorkerStats): number => (log?.refused ?? 0) + (work?.repository?.refused ?? 0);

const noRepository = noCounts(repositoryMetrics);

function addRepositoryCounters(one: RepositoryCounters, other: RepositoryCounters): RepositoryCounters {
  const { lastError } = (one.lastError?.at ?? 0) > (other.lastError?.at ?? 0) ? one : other;
  return { ...addCounts(repositoryMetrics, one, other), ...(lastError && { lastError }) };
}

const addWork = (one: WorkerCounters, other: WorkerCounters): WorkerCounters => ({
  ...addCounts(workerMetrics, one, other),
  ...(other.repository && { repository: addRepositoryCounters(one.repository ?? noRepository, other.repository) }),
});

/**
 * Collects the reports of all processes. Counters continue across restarts. Reads use only stored reports, so a hung process cannot block
 * them.
 */
export class ClusterMetrics {
  readonly #traffic = new TrafficTotals();
  readonly #works = new Map<string, CumulativeTotals<WorkerCounters>>();
  /** The latest reports of the running workers. */
  readonly #stats = new Map<string, WorkerStats>();
  readonly #uses = new Map<string, ProcessUsage>();
  readonly #lags = new Map<string, Peak>();
  readonly #own: () => ProcessUsage;
  #refusedAtMs = Number.NEGATIVE_INFINITY;

  constructor(pace?: Pace) {
    this.#own = watchUsage(pace);
  }

  balancer(name: string, incarnation: number, use: ProcessUsage, nodes: readonly NodeCounters[]): void {
    this.#recordUsage(name, use);
    this.#traffic.record(name, incarnation, nodes);
  }

  worker(name: string, incarnation: number, stats: WorkerStats): void {
    const hasRefused = refusedWritesOf(stats) > refusedWritesOf(this.#stats.get(name) ?? stats);
    if (hasRefused || stats.log?.error) this.#refusedAtMs = performance.now();
    this.#stats.set(name, stats);
    const { use, work } = stats;
    if (use === undefined || work === undefined) return;
    this.#recordUsage(name, use);
    const totals = this.#works.getOrInsertComputed(name, () => new CumulativeTotals(noCounts(workerMetrics), addWork));
    totals.record(incarnation, work);
  }

  /** Drops the gauges of a process that has ended, and keeps its counters. */
  ended(name: string): void {
    this.#stats.delete(name);
    this.#uses.delete(name);
    this.#lags.delete(name);
    this.#traffic.ended(name);
  }

  nodeTraffic(node: string): NodeTraffic {
    const counters = this.#traffic.nodes.find((one) => one.node === node);
    return counters === undefined ? noTraffic : trafficOf(counters);
  }

  queueOf(node: string): QueueFigures {
    const counters = this.#traffic.nodes.find((one) => one.node === node);
    return { waiting: counters?.queued ?? 0, refused: counters?.queueRefusals ?? 0 };
  }

  responsesOf(node: string, incarnation: number): Pick<NodeTraffic, 'requests' | 'errors'> {
    return this.#traffic.responsesOf(node, incarnation);
  }

  /** All requests, including those that reached no node or upstream. */
  totalTraffic(): NodeTraffic {
    const { nodes } = this.#traffic;
    return nodes.length === 0 ? noTraffic : trafficOf(nodes.reduce(addNodeCounters));
  }

  balancerRequests(balancer: string): number {
    return this.#traffic.of(balancer).reduce((sum, counters) => sum + trafficOf(counters).requests, 0);
  }

  /** Of a worker (`n1`) or a balancer (`b1`); null while nothing is known of it. */
  process(name: string): CurrentUsage | null {
    const use = this.#uses.get(name);
    if (use === undefined) return null;
    const { cpuMs, memoryBytes, loopLagMs } = use;
    return { cpuSeconds: cpuMs / 1_000, memoryBytes, loopLagMs };
  }

  /** Whether the session log or the repository has lately refused a write. */
  get refusesWrites(): boolean {
    return performance.now() - this.#refusedAtMs < refusalLastsMs;
  }

  /** The session repository's counters, summed over all nodes. */
  get repository(): RepositoryCounters {
    return [...this.#works.values()].reduce(
      (sum, { total }) => addRepositoryCounters(sum, total.repository ?? noRepository),
      noRepository,
    );
  }

  /** All but the status that the metrics for Prometheus are made from. */
  readAll() {
    this.#recordUsage('supervisor', this.#own());
    const nowMs = performance.now();
    return {
      stats: this.#stats,
      nodes: this.#traffic.nodes,
      works: new Map([...this.#works].map(([name, { total }]) => [name, total])),
      uses: this.#uses,
      lagsMs: new Map([...this.#lags].map(([name, peak]) => [name, peak.read(nowMs)])),
    };
  }

  #recordUsage(name: string, use: ProcessUsage): void {
    this.#uses.set(name, use);
    this.#lags.getOrInsertComputed(name, () => new Peak()).record(use.loopLagMs, performance.now());
  }
}

/** The usual scrape interval of Prometheus. */
const spanMs = 15_000;

/** The maximum of the last 15 to 30 seconds, so that a spike between two scrapes is not missed. */
export class Peak {
  #before = 0;
  #now = 0;
  #since = Number.NEGATIVE_INFINITY;

  record(value: number, nowMs: number): void {
    this.#rotate(nowMs);
    this.#now = Math.max(this.#now, value);
  }

  read(nowMs: number): number {
    this.#rotate(nowMs);
    return Math.max(this.#before, this.#now);
  }

  #rotate(nowMs: number): void {
    const spans = (nowMs - this.#since) / spanMs;
    if (spans < 1) return;
    this.#before = spans < 2 ? this.#now : 0;
    this.#now = 0;
    this.#since = nowMs;
  }
}
