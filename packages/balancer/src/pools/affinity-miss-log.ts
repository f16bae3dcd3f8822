import { type AffinityMiss, nodePool } from '@limpet/core';
import { affinityMissLogMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';

interface SuppressedMisses {
  toldAt: number;
  requests: number;
}

/**
 * Logs affinity misses: the first at once, and later ones with the same reason as a count, because all users of a dead upstream move at the
 * same time.
 */
export class AffinityMissLog {
  readonly #log: Pick<Logger, 'warn'>;
  /** Keyed by upstream and reason, which bounds its size. */
  readonly #suppressed = new Map<string, SuppressedMisses>();

  constructor(log: Pick<Logger, 'warn'>) {
    this.#log = log;
  }

  /** `to`: the upstream that is tried instead; null: there is none. */
  note(pool: string, { by, from, why }: AffinityMiss, to: string | null, nowMs: number): void {
    const requests = this.#count(keyOf(pool, from, why), nowMs);
    if (requests === null) return;
    this.#log.warn(
      { pool, from, to, why, by, requests },
      'requests go to another upstream than the one they belong to',
    );
  }

  /** A miss at a node: its users lose the state that the app kept in memory. */
  noteNode({ by, from, why }: AffinityMiss, to: string | null, nowMs: number): void {
    const requests = this.#count(keyOf(nodePool, from, why), nowMs);
    if (requests === null) return;
    this.#log.warn(
      { from, to, why, by, requests },
      'users are sent to another process than before, which has nothing of what the app kept in memory for them',
    );
  }

  /** No upstream of `version` can take a user who is assigned to that version. */
  noteStray(pool: string, version: string, to: string, nowMs: number): void {
    const requests = this.#count(`${pool} version ${version}`, nowMs);
    if (requests === null) return;
    this.#log.warn(
      { pool, version, to, requests },
      'requests of one version go to another one: no upstream takes them',
    );
  }

  /** Returns the number of requests to log now, or null while logging is suppressed. */
  #count(key: string, nowMs: number): number | null {
    const suppressed = this.#suppressed.get(key) ?? { toldAt: Number.NEGATIVE_INFINITY, requests: 0 };
    this.#suppressed.set(key, suppressed);
    suppressed.requests += 1;
    if (nowMs - suppressed.toldAt < affinityMissLogMs) return null;
    const { requests } = suppressed;
    suppressed.toldAt = nowMs;
    suppressed.requests = 0;
    return requests;
  }
}

/** Names of removed upstreams come from cookies and are unbounded, so they share one key. */
const keyOf = (pool: string, from: string, why: AffinityMiss['why']): string =>
  why === 'gone' ? `${pool} gone` : `${pool} ${from} ${why}`;
