import { type AffinityMiss, nodePool } from '@limpet/core';
import { affinityMissLogMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';

interface SuppressedMisses {
  toldAt: number;
  requests: number;
}

/**
 * Writes down that users are not served where they belong, and why: the first of them at once, those that follow for the same
 * reason as a number. When an upstream dies, all its users move at the same time.
 */
export class AffinityMissLog {
  readonly #log: Pick<Logger, 'warn'>;
  /** By upstream and reason: not more than there are of them. */
  readonly #untold = new Map<string, SuppressedMisses>();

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

  /** The same of a node of the app, whose users lose what it has in its memory. */
  noteNode({ by, from, why }: AffinityMiss, to: string | null, nowMs: number): void {
    const requests = this.#count(keyOf(nodePool, from, why), nowMs);
    if (requests === null) return;
    this.#log.warn(
      { from, to, why, by, requests },
      'users are sent to another process than before, which has nothing of what the app kept in memory for them',
    );
  }

  /** None of the upstreams of `version` can take somebody who belongs to it or was to see it. */
  noteStray(pool: string, version: string, to: string, nowMs: number): void {
    const requests = this.#count(`${pool} version ${version}`, nowMs);
    if (requests === null) return;
    this.#log.warn(
      { pool, version, to, requests },
      'requests of one version go to another one: no upstream takes them',
    );
  }

  /** Requests to tell of now; null: none yet. */
  #count(key: string, nowMs: number): number | null {
    const untold = this.#untold.get(key) ?? { toldAt: Number.NEGATIVE_INFINITY, requests: 0 };
    this.#untold.set(key, untold);
    untold.requests += 1;
    if (nowMs - untold.toldAt < affinityMissLogMs) return null;
    const { requests } = untold;
    untold.toldAt = nowMs;
    untold.requests = 0;
    return requests;
  }
}

/** Of an upstream that the pool has lost only cookies know, and there may be any number of names in those. */
const keyOf = (pool: string, from: string, why: AffinityMiss['why']): string =>
  why === 'gone' ? `${pool} gone` : `${pool} ${from} ${why}`;
