import { latencyBoundsMs, type NodeCounters } from '@limpet/core';

/** Running totals of one node's requests, over all balancers and their earlier incarnations. */
export interface NodeTraffic {
  readonly requests: number;
  /** Responses with status 400 to 499. */
  readonly clientErrors: number;
  /** Responses with status 500 and above. */
  readonly errors: number;
  /** How many requests took at most `latencyBoundsMs[i]` and more than the bound before; the last: more than all bounds. */
  readonly buckets: readonly number[];
  /** Attempts beyond the first one, of requests that ended at this node. */
  readonly retries: number;
  /** Those of them that went to another node than the attempt before. */
  readonly failovers: number;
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
  retries: 0,
  failovers: 0,
  inFlight: 0,
};

export function trafficOf({ codes, latency, retries, failovers, inFlight }: NodeCounters): NodeTraffic {
  const answered = (from: number): number =>
    codes.reduce((sum, [code, fast, careful]) => (code >= from ? sum + fast + careful : sum), 0);
  return {
    requests: answered(0),
    clientErrors: answered(400) - answered(500),
    errors: answered(500),
    buckets: latency.counts,
    retries,
    failovers,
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
