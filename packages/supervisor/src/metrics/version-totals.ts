import type { NodeCounters } from '@limpet/core';
import { type NodeTraffic, quantile, type TrafficFigures, trafficOf } from './traffic.ts';

type VersionCounters = Pick<NodeTraffic, 'requests' | 'clientErrors' | 'errors' | 'queueRefusals' | 'buckets'>;

/** Requests of one version since it was started, or since this supervisor was. */
export interface VersionFigures {
  readonly requests: number;
  /** Responses with status 500 and above. */
  readonly errors: number;
  readonly latencyMs: { readonly p50: number; readonly p99: number } | null;
}

interface SampledNode {
  readonly id: string;
  readonly version: { readonly name: string };
  readonly restarts: { readonly everReady: boolean };
}

/** What is known of one node name. */
interface NodeAccount {
  /** The version that gets its next requests. Null: none does. */
  version: string | null;
  /** Its requests that have been given to a version, or skipped. */
  counted: VersionCounters;
}

export const noRequests: VersionCounters = { requests: 0, clientErrors: 0, errors: 0, queueRefusals: 0, buckets: [] };

/** Counts requests by version. Balancers count them by node name, and a name passes from one version to another. */
export class VersionTotals {
  readonly #figures: TrafficFigures;
  readonly #nodes = new Map<string, NodeAccount>();
  readonly #totals = new Map<string, VersionCounters>();
  /** The balancers of an earlier supervisor that have not reported yet, such as `b1.2`. */
  readonly #unheardBalancers = new Set<string>();

  constructor(figures: TrafficFigures) {
    this.#figures = figures;
  }

  /** Adds each node's requests since the last call to its version. */
  sample(slots: readonly SampledNode[]): void {
    for (const { id, version, restarts } of slots) {
      const account = this.#accountOf(id);
      // A balancer may report a node's last requests after the node has ended. So the name passes on only when the next node can serve.
      if (restarts.everReady) account.version = version.name;
    }
    for (const [node, account] of this.#nodes) {
      const all = this.#figures.nodeTraffic(node);
      const { version, counted } = account;
      if (version !== null) this.#totals.set(version, addVersionCounters(this.of(version), minus(all, counted)));
      account.counted = all;
    }
  }

  of(version: string): VersionCounters {
    return this.#totals.get(version) ?? noRequests;
  }

  forget(version: string): void {
    this.#totals.delete(version);
    for (const account of this.#nodes.values()) if (account.version === version) account.version = null;
  }

  /** Call for a balancer of an earlier supervisor. */
  inheritBalancer(balancer: string, incarnation: number): void {
    this.#unheardBalancers.add(`${balancer}.${incarnation}`);
  }

  /** Call for each report of a balancer. The first report of an inherited one counts for no version, because it covers earlier ones too. */
  skipInherited(balancer: string, incarnation: number, report: readonly NodeCounters[]): void {
    if (!this.#unheardBalancers.delete(`${balancer}.${incarnation}`)) return;
    for (const counters of report) {
      if (counters.node === null) continue;
      const account = this.#accountOf(counters.node);
      account.counted = addVersionCounters(account.counted, trafficOf(counters));
    }
  }

  #accountOf(node: string): NodeAccount {
    return this.#nodes.getOrInsert(node, { version: null, counted: noRequests });
  }
}

export function versionFiguresOf({ requests, errors, buckets }: VersionCounters): VersionFigures {
  const latencyMs = requests === 0 ? null : { p50: quantile(buckets, 0.5), p99: quantile(buckets, 0.99) };
  return { requests, errors, latencyMs };
}

export const addVersionCounters = (one: VersionCounters, other: VersionCounters): VersionCounters =>
  combine(one, other, (a, b) => a + b);
const minus = (one: VersionCounters, other: VersionCounters): VersionCounters => combine(one, other, (a, b) => a - b);

function combine(
  one: VersionCounters,
  other: VersionCounters,
  what: (a: number, b: number) => number,
): VersionCounters {
  const length = Math.max(one.buckets.length, other.buckets.length);
  return {
    requests: what(one.requests, other.requests),
    clientErrors: what(one.clientErrors, other.clientErrors),
    errors: what(one.errors, other.errors),
    queueRefusals: what(one.queueRefusals, other.queueRefusals),
    buckets: Array.from({ length }, (_, at) => what(one.buckets[at] ?? 0, other.buckets[at] ?? 0)),
  };
}
