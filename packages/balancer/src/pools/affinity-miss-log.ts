import { type AffinityMiss, nodePool } from '@limpet/core';
import { affinityMissLogMs } from '../limits/limits.ts';
import type { Logger } from '../log/log.ts';
import { throttle } from '../log/log.ts';

/**
 * Logs affinity misses: the first at once, and later ones with the same reason as a count, because all users of a dead upstream move at the
 * same time.
 */
export class AffinityMissLog {
  /** The app is known to keep users' data in the memory of each worker. Otherwise a move to another node loses nothing known. */
  losesMemory = false;
  readonly #log: Pick<Logger, 'debug' | 'warn'>;

  constructor(log: Pick<Logger, 'debug' | 'warn'>) {
    this.#log = log;
  }

  /** `to`: the upstream that is tried instead; null: there is none. */
  logPoolMiss(pool: string, { by, from, why }: AffinityMiss, to: string | null, nowMs: number): void {
    const text = 'requests go to another upstream than the one they belong to';
    this.#warn(keyOf(pool, from, why), { pool, from, to, why, by }, text, nowMs);
  }

  /** A miss at a node. It is a warning only if users are known to lose something by it. */
  logNodeMiss({ by, from, why }: AffinityMiss, to: string | null, nowMs: number): void {
    const loss = this.losesMemory ? ', which has nothing of what the app kept in memory for them' : '';
    const text = `users are sent to another process than before${loss}`;
    this.#warn(keyOf(nodePool, from, why), { from, to, why, by }, text, nowMs, this.losesMemory ? 'warn' : 'debug');
  }

  /** No upstream of `version` can take a user who is assigned to that version. */
  logVersionMiss(pool: string, version: string, to: string, nowMs: number): void {
    const text = 'requests of one version go to another one: no upstream takes them';
    this.#warn(`${pool} version ${version}`, { pool, version, to }, text, nowMs);
  }

  #warn(key: string, fields: object, text: string, nowMs: number, level: 'debug' | 'warn' = 'warn'): void {
    const suppressed = throttle(this, key, { most: 1, everyMs: affinityMissLogMs }, nowMs);
    if (suppressed !== null) this.#log[level]({ ...fields, requests: suppressed + 1 }, text);
  }
}

/** Names of removed upstreams come from cookies and are unbounded, so they share one key. */
const keyOf = (pool: string, from: string, why: AffinityMiss['why']): string =>
  why === 'gone' ? `${pool} gone` : `${pool} ${from} ${why}`;
