import type { PoolPlan } from './pool.ts';

/** Users of one upstream that are remembered; the longest away are forgotten first, and then there are more than it says. */
export const usersMax = 100_000;
/** A session ends unused after so long, in milliseconds, as in Tomcat, Jetty and Limpet itself. */
export const sessionIdleMs = 30 * 60_000;

/** For how long a user of the pool may be away and still have a session there, as far as its stickiness tells. */
export function idleMsOf({ stickiness }: Pick<PoolPlan, 'stickiness'>): number {
  const known = stickiness.flatMap((way) => ('idleMs' in way && way.idleMs !== null ? [way.idleMs] : []));
  return known.length === 0 ? sessionIdleMs : Math.max(...known);
}

/** Who an upstream has served lately. A user who has been away for `idleMs` counts as gone: his session there has ended. */
export class ActiveUsers {
  #sinceMs: number;
  readonly #idleMs: number;
  readonly #max: number;
  /** When each was last seen, the longest away first. */
  readonly #seenAtMs = new Map<number, number>();

  constructor(idleMs: number, nowMs: number, max: number = usersMax) {
    this.#sinceMs = nowMs;
    this.#idleMs = idleMs;
    this.#max = max;
  }

  note(users: readonly number[], nowMs: number): void {
    for (const user of users) {
      this.#seenAtMs.delete(user);
      this.#seenAtMs.set(user, nowMs);
    }
    this.#forget(nowMs);
  }

  count(nowMs: number): number {
    this.#forget(nowMs);
    return this.#seenAtMs.size;
  }

  /** It has counted for long enough to know everybody. Before that somebody may come back whom it has never seen. */
  isWhole(nowMs: number): boolean {
    return nowMs - this.#sinceMs >= this.#idleMs;
  }

  /** They are served elsewhere now, and whoever has not noticed may come back. */
  restart(nowMs: number): void {
    this.#seenAtMs.clear();
    this.#sinceMs = nowMs;
  }

  #forget(nowMs: number): void {
    for (const [user, atMs] of this.#seenAtMs) {
      if (this.#seenAtMs.size <= this.#max && nowMs - atMs < this.#idleMs) return;
      this.#seenAtMs.delete(user);
    }
  }
}
