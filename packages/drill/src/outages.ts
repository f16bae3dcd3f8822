import { stableUptimeMs } from '@limpet/supervisor';

/** Lasts from a fault until an affected user is served. */
export interface Outage {
  /** Null until an affected user is served. */
  readonly firstSuccessMs: number | null;
}

/** Tracks the current fault, and how soon its users are served again. */
export class Outages {
  #open: {
    readonly addresses: ReadonlySet<string> | null;
    readonly startedAt: number;
    firstSuccessMs: number | null;
  } | null = null;
  #isBalancerDown = false;
  #isDouble = false;

  /** After a balancer is killed, connections may be cut until the cluster has settled. */
  get isBalancerDown(): boolean {
    return this.#isBalancerDown;
  }

  /** When two nodes die at once, a request can be hit by both deaths and get 502. */
  get isDouble(): boolean {
    return this.#isDouble;
  }

  /** `addresses` are the affected incarnations. Null means that all users are affected. */
  begin(addresses: readonly string[] | null, startedAt: number): Outage {
    const open = { addresses: addresses && new Set(addresses), startedAt, firstSuccessMs: null };
    this.#open = open;
    this.#isDouble = (addresses?.length ?? 0) > 1;
    return open;
  }

  /** Any connection may be cut until `end` is called. */
  beginAtBalancer(startedAt: number): Outage {
    this.#isBalancerDown = true;
    return this.begin(null, startedAt);
  }

  end(): void {
    this.#open = null;
    this.#isBalancerDown = false;
    this.#isDouble = false;
  }

  /**
   * Records a success for a session last served by `before`. A response of the dead process may still arrive, so the outage ends only with
   * a response from another process, or to a request sent after the fault.
   */
  served(before: string | null, by: string, invokedAt: number, at: number): void {
    const open = this.#open;
    if (open === null || open.firstSuccessMs !== null) return;
    const isConcerned = open.addresses === null || (before !== null && open.addresses.has(before));
    const isNew = invokedAt > open.startedAt || (open.addresses !== null && !open.addresses.has(by));
    if (isConcerned && isNew) open.firstSuccessMs = at - open.startedAt;
  }
}

interface NodeUptime {
  readonly incarnation: number;
  readonly since: number;
  /** Consecutive short uptimes before the current one. */
  readonly shortBefore: number;
}

/**
 * Tracks uptimes so that the drill can avoid the restart backoff (up to 5 s) of nodes that keep dying early. Times are milliseconds of
 * `performance.now()`.
 */
export class NodeUptimes {
  readonly #uptimes = new Map<string, NodeUptime>();

  /** The nodes as they are after a fault that began at `faultAt`. */
  record(nodes: readonly { readonly id: string; readonly incarnation: number }[], faultAt: number, now: number): void {
    for (const { id, incarnation } of nodes) {
      const known = this.#uptimes.get(id);
      if (known?.incarnation === incarnation) continue;
      const wasShort = known !== undefined && faultAt - known.since < stableUptimeMs;
      this.#uptimes.set(id, { incarnation, since: now, shortBefore: wasShort ? known.shortBefore + 1 : 0 });
    }
  }

  /** Time to wait so that none of these nodes dies early twice in a row. The first early death has no backoff. */
  restMs(ids: readonly string[], now: number): number {
    const rests = ids.map((id) => {
      const life = this.#uptimes.get(id);
      return life === undefined || life.shortBefore === 0 ? 0 : life.since + stableUptimeMs - now;
    });
    return Math.max(0, ...rests);
  }
}
