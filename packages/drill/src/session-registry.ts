import { endedMarginMs, type Lifetimes, tombstoneKeptMs } from '@limpet/core';

/** How long sessions live in the cluster under the drill, in milliseconds. */
export interface SessionTimeouts extends Lifetimes {
  readonly absoluteMs: number;
}

/** Maximum sessions and tombstones in the cluster, as a multiple of `--sessions`. */
const heldPerSession = 4;
/** Optional sign-outs stop at this share of the maximum, which leaves room for the required ones. */
const roomyShare = 0.75;
/** After this share of its timeout, a session may expire before its next request arrives. */
const surelyThereShare = 0.8;
/** Long enough that no session expires while its connection waits for a response or the machine stalls. */
const idleMsLeast = 120_000;
/** Average number of requests of a session within its idle timeout. */
const asksPerLife = 40;

/** The shortest idle timeout at which the drill's rate keeps all sessions alive. */
export const idleMsFor = (plan: { readonly sessions: number; readonly rate: number }): number =>
  Math.max(idleMsLeast, Math.ceil((plan.sessions / plan.rate) * asksPerLife) * 1_000);

/**
 * Counts the drill's sessions and their tombstones, which last for the idle timeout, so that a drill of any length can keep their number
 * bounded. Times are milliseconds of `performance.now()`.
 */
export class SessionRegistry {
  readonly timeouts: SessionTimeouts;
  /** Maximum number of sessions and tombstones. */
  readonly heldMax: number;
  made = 0;
  /** Signed out, and seen to be gone. */
  ended = 0;
  /** Abandoned sessions: the response with their cookie was lost, or their sign-out was never confirmed. */
  left = 0;
  aliveMost = 0;
  heldMost = 0;
  #signedIn = 0;
  /** Expiry times of abandoned sessions and of tombstones, earliest first. */
  readonly #leftUntil: number[] = [];
  readonly #rememberedUntil: number[] = [];

  constructor(sessions: number, timeouts: SessionTimeouts) {
    this.timeouts = timeouts;
    this.heldMax = heldPerSession * sessions;
  }

  /** Sessions that are signed in, signing in, or abandoned but not yet expired. */
  alive(now: number): number {
    drop(this.#leftUntil, now);
    return this.#signedIn + this.#leftUntil.length;
  }

  /** Live sessions plus tombstones. */
  held(now: number): number {
    drop(this.#rememberedUntil, now);
    return this.alive(now) + this.#rememberedUntil.length;
  }

  /** Whether another session may be created. */
  hasRoom(now: number): boolean {
    return this.held(now) < this.heldMax;
  }

  /** Whether there is room to replace a session that could continue. */
  isRoomy(now: number): boolean {
    return this.held(now) < this.heldMax * roomyShare;
  }

  /** Called before a sign-in, because the session may exist from then on. */
  began(now: number): void {
    this.made += 1;
    this.#signedIn += 1;
    this.aliveMost = Math.max(this.aliveMost, this.alive(now));
    this.heldMost = Math.max(this.heldMost, this.held(now));
  }

  /** Undoes `began` for a sign-in that did not run. */
  neverWas(): void {
    this.made -= 1;
    this.#signedIn -= 1;
  }

  /** Called when a read has confirmed the sign-out. */
  hasEnded(now: number): void {
    this.ended += 1;
    this.#signedIn -= 1;
    this.#rememberedUntil.push(now + tombstoneKeptMs(this.timeouts) + endedMarginMs);
  }

  /** Called for an abandoned session, which expires and then leaves a tombstone. */
  isLeft(now: number): void {
    this.left += 1;
    this.#signedIn -= 1;
    this.#leftUntil.push(now + this.timeouts.idleMs + tombstoneKeptMs(this.timeouts) + endedMarginMs);
  }

  /** Whether a session last used at `usedAt` cannot have expired. */
  isSurelyThere(usedAt: number, begunAt: number, now: number): boolean {
    const { idleMs, absoluteMs } = this.timeouts;
    return now - usedAt < idleMs * surelyThereShare && now - begunAt < absoluteMs * surelyThereShare;
  }

  /** Whether to sign the session out before it reaches its absolute timeout. */
  isOld(begunAt: number, now: number): boolean {
    return now - begunAt > (this.timeouts.absoluteMs * surelyThereShare) / 2;
  }
}

function drop(until: number[], now: number): void {
  while (until[0] !== undefined && until[0] <= now) until.shift();
}
