import { addCounts, latencyBoundsMs, type NodeCounters, requestMetrics, type WorkerResponses } from '@limpet/core';

/** Adds up counters that restart at zero with each incarnation. */
export class CumulativeTotals<Counted> {
  readonly #add: (one: Counted, other: Counted) => Counted;
  #earlier: Counted;
  #incarnation = 0;
  #present: Counted;

  constructor(nothing: Counted, add: (one: Counted, other: Counted) => Counted) {
    this.#add = add;
    this.#earlier = nothing;
    this.#present = nothing;
  }

  /** `counted`: all that this incarnation has counted so far. */
  record(incarnation: number, counted: Counted): void {
    if (incarnation < this.#incarnation) return;
    if (incarnation > this.#incarnation) this.#earlier = this.total;
    this.#incarnation = incarnation;
    this.#present = counted;
  }

  get total(): Counted {
    return this.#add(this.#earlier, this.#present);
  }
}

/** Running totals of one node's requests, over all balancers and their earlier incarnations. */
export interface NodeTraffic {
  readonly requests: number;
  /** Responses with status 400 to 499. */
  readonly clientErrors: number;
  /** Responses with status 500 and above. */
  readonly errors: number;
  /** How many requests took at most `latencyBoundsMs[i]` and more than the bound before; the last: more than all bounds. */
  readonly buckets: readonly number[];
  /** The same for the time that they waited in the balancer. */
  readonly waitBuckets: readonly number[];
  /** Attempts beyond the first one, of requests that ended at this node. */
  readonly retries: number;
  /** Those of them that went to another node than the attempt before. */
  readonly failovers: number;
  /** Requests that its queue has refused. `requests` and `errors` lack those that have run nowhere. */
  readonly queueRefusals: number;
  readonly inFlight: number;
}

/** Traffic by node name, or by an upstream's name from `formatUpstream`. */
export interface TrafficFigures {
  /** Zeros for one that has had no request. */
  nodeTraffic(node: string): NodeTraffic;
}

export const noTraffic: NodeTraffic = {
  requests: 0,
  clientErrors: 0,
  errors: 0,
  buckets: [],
  waitBuckets: [],
  retries: 0,
  failovers: 0,
  queueRefusals: 0,
  inFlight: 0,
};

export function trafficOf(counters: NodeCounters): NodeTraffic {
  const { codes, latency, queueWait, retries, failovers, queueRefusals, inFlight } = counters;
  const answered = (from: number): number =>
    codes.reduce((sum, [code, fast, careful]) => (code >= from ? sum + fast + careful : sum), 0);
  return {
    requests: answered(0),
    clientErrors: answered(400) - answered(500),
    errors: answered(500),
    buckets: latency.counts,
    waitBuckets: queueWait.counts,
    retries,
    failovers,
    queueRefusals,
    inFlight,
  };
}

/** Interpolates linearly within a bucket. For the overflow bucket it returns the last bound. */
export function quantile(buckets: readonly number[], share: number): number {
  const wanted = share * buckets.reduce((sum, count) => sum + count, 0);
  let below = 0;
  for (const [at, count] of buckets.entries()) {
    const from = latencyBoundsMs[at - 1] ?? 0;
    const to = latencyBoundsMs[at];
    if (to === undefined) return from;
    if (below + count >= wanted && count > 0) return round(from + ((to - from) * (wanted - below)) / count);
    below += count;
  }
  return 0;
}

/** To hundredths. */
export const round = (value: number): number => Math.round(value * 100) / 100;

type BalancerCounters = readonly NodeCounters[];

/** The balancers' counters, over all their incarnations. */
export class TrafficTotals {
  readonly #totals = new Map<string, CumulativeTotals<BalancerCounters>>();
  /** The latest reports of the running balancers. */
  readonly #present = new Map<string, BalancerCounters>();

  record(balancer: string, incarnation: number, nodes: BalancerCounters): void {
    const totals = this.#totals.getOrInsertComputed(balancer, () => new CumulativeTotals([], addReports));
    totals.record(incarnation, nodes);
    this.#present.set(balancer, nodes);
  }

  /** Drops the balancer's in-flight counts, and keeps its totals. */
  ended(balancer: string): void {
    this.#present.delete(balancer);
  }

  of(balancer: string): BalancerCounters {
    return this.#totals.get(balancer)?.total ?? [];
  }

  /** What one worker has responded itself, as far as the running balancers have seen it. */
  responsesOf(node: string, incarnation: number): Omit<WorkerResponses, 'incarnation'> {
    const reports = [...this.#present.values()]
      .flat()
      .filter((one) => one.node === node && one.worker?.incarnation === incarnation);
    const sum = (key: keyof WorkerResponses): number => reports.reduce((all, one) => all + (one.worker?.[key] ?? 0), 0);
    return { requests: sum('requests'), errors: sum('errors') };
  }

  /** One entry per node, summed over all balancers. */
  get nodes(): BalancerCounters {
    const present = [...this.#present.values()].flat();
    const underWay = (node: string | null, what: 'inFlight' | 'queued' | 'tunnels'): number =>
      present.reduce((sum, counters) => sum + (counters.node === node ? (counters[what] ?? 0) : 0), 0);
    return [...this.#totals.values()]
      .reduce<BalancerCounters>((sum, { total }) => addReports(sum, total), [])
      .map((counters) => ({
        ...counters,
        inFlight: underWay(counters.node, 'inFlight'),
        queued: underWay(counters.node, 'queued'),
        tunnels: underWay(counters.node, 'tunnels'),
      }));
  }
}

/** Adds the counters, but not the in-flight gauges. */
function addReports(one: BalancerCounters, other: BalancerCounters): BalancerCounters {
  const sums = new Map<string | null, NodeCounters>();
  for (const counters of [...one, ...other]) {
    const known = sums.get(counters.node);
    sums.set(counters.node, known === undefined ? counters : addNodeCounters(known, counters));
  }
  return [...sums.values()];
}

export function addNodeCounters(one: NodeCounters, other: NodeCounters): NodeCounters {
  const codes = new Map<number, [number, number, number]>();
  for (const [code, fast, careful] of [...one.codes, ...other.codes]) {
    const [, knownFast, knownCareful] = codes.get(code) ?? [code, 0, 0];
    codes.set(code, [code, knownFast + fast, knownCareful + careful]);
  }
  return {
    ...addCounts(requestMetrics, one, other),
    node: one.node,
    inFlight: 0,
    tunnels: 0,
    codes: [...codes.values()],
  };
}
