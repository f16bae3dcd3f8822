import type { PoolPlan } from '@limpet/config';
import type { UpstreamMode } from '@limpet/core';

/** Users tracked per upstream. Above it the least recently seen are forgotten, and the count is too low. */
export const usersMax = 100_000;
/** The assumed idle timeout of sessions: the default of Tomcat, Jetty and Limpet. */
export const sessionIdleMs = 30 * 60_000;

/** Estimates the idle timeout of the pool's sessions from its stickiness settings. */
export function idleMsOf({ stickiness }: Pick<PoolPlan, 'stickiness'>): number {
  const known = stickiness.flatMap((way) => ('idleMs' in way && way.idleMs !== null ? [way.idleMs] : []));
  return known.length === 0 ? sessionIdleMs : Math.max(...known);
}

/** The users that an upstream has served recently. After `idleMs` without a request, a user's session counts as expired. */
export class ActiveUsers {
  #sinceMs: number;
  readonly #idleMs: number;
  readonly #max: number;
  /** Ordered with the least recently seen user first. */
  readonly #seenAtMs = new Map<number, number>();

  constructor(idleMs: number, nowMs: number, max: number = usersMax) {
    this.#sinceMs = nowMs;
    this.#idleMs = idleMs;
    this.#max = max;
  }

  record(users: readonly number[], nowMs: number): void {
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

  /** Whether the count is complete. During the first `idleMs`, users with a live session may not have been seen yet. */
  isWhole(nowMs: number): boolean {
    return nowMs - this.#sinceMs >= this.#idleMs;
  }

  /** Starts over after the users were sent elsewhere. The count is incomplete again, because idle users may still return. */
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

/** During a drain, the upstream keeps its users and gets no new ones. */
export interface UpstreamDrain {
  readonly sinceMs: number;
  /** The deadline, at which the remaining users are sent elsewhere. */
  readonly untilMs: number;
  /** The number of users when the drain began. */
  readonly users: number;
}

export interface RemainingLoad {
  readonly users: number;
  /** False while `users` may be incomplete; see `ActiveUsers.isWhole`. */
  readonly isWhole: boolean;
  readonly inFlight: number;
}

/** Returns `off` once the users are gone or the deadline has passed. Then even pinned clients go elsewhere. */
export function modeOfDrain({ untilMs }: UpstreamDrain, rest: RemainingLoad, nowMs: number): UpstreamMode {
  const isEmpty = rest.isWhole && rest.users === 0 && rest.inFlight === 0;
  return isEmpty || nowMs >= untilMs ? 'off' : 'drain';
}

/** Estimates the milliseconds until the drain ends, capped by its deadline. Assumes that the number of users decays exponentially. */
export function etaOfDrain(drain: UpstreamDrain, users: number, nowMs: number): number {
  const restMs = Math.max(0, drain.untilMs - nowMs);
  if (users >= drain.users) return restMs;
  const msPerFold = (nowMs - drain.sinceMs) / Math.log((drain.users + 1) / (users + 1));
  return Math.min(restMs, Math.round(msPerFold * Math.log(users + 1)));
}
