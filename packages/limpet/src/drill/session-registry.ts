import { endedMarginMs, type Lifetimes, tombstoneKeptMs } from '@limpet/core';

/** How long sessions live in the cluster under the drill, in milliseconds. */
export interface SessionTimeouts extends Lifetimes {
  /** Longest life of a session, whatever is asked of it. */
  readonly absoluteMs: number;
}

/** For each session of `--sessions` the cluster has so many to keep at most, those ended among them that it must remember. */
const heldPerSession = 4;
/** Of that, sessions that could stay are ended up to this share: the rest is for those that must be. */
const roomyShare = 0.75;
/** A session that was not asked for this share of its time may have ended by itself before its next request has come there. */
const surelyThereShare = 0.8;
/** No session of a drill ends for want of requests while one of its connection waits for an answer, or the machine stands still. */
const idleMsLeast = 120_000;
/** Times that a session is asked, on an average, within its idle limit. */
const asksPerLife = 40;

/** How long a session must be able to do without a request, so that each is asked often enough. */
export const idleMsFor = (plan: { readonly sessions: number; readonly rate: number }): number =>
  Math.max(idleMsLeast, Math.ceil((plan.sessions / plan.rate) * asksPerLife) * 1_000);

/**
 * Which sessions of a drill are in the cluster, as far as its clients can know. The cluster also keeps a tombstone of each
 * session that has ended, until its idle limit is over. So their number is bounded, however long the drill goes on.
 * Times are milliseconds on the clock of `performance.now()`.
 */
export class SessionRegistry {
  readonly lives: SessionTimeouts;
  /** The cluster has so many sessions of the drill to keep at most. */
  readonly heldMax: number;
  made = 0;
  /** Signed out, and seen to be gone. */
  ended = 0;
  /** Nobody can sign them out, or knows whether they are: the cookie was in an answer that is lost, or no answer came. */
  left = 0;
  aliveMost = 0;
  heldMost = 0;
  #signedIn = 0;
  /** When those left are over, and those ended need not be remembered any more; the earliest first. */
  readonly #leftUntil: number[] = [];
  readonly #rememberedUntil: number[] = [];

  constructor(sessions: number, lives: SessionTimeouts) {
    this.lives = lives;
    this.heldMax = heldPerSession * sessions;
  }

  /** Signed in, about to be, or left and perhaps still there. */
  alive(now: number): number {
    drop(this.#leftUntil, now);
    return this.#signedIn + this.#leftUntil.length;
  }

  /** The living, and the ended that the cluster remembers. */
  held(now: number): number {
    drop(this.#rememberedUntil, now);
    return this.alive(now) + this.#rememberedUntil.length;
  }

  /** One more may be made. */
  hasRoom(now: number): boolean {
    return this.held(now) < this.heldMax;
  }

  /** A session may be ended, and another made for it, though it could go on. */
  isRoomy(now: number): boolean {
    return this.held(now) < this.heldMax * roomyShare;
  }

  /** Somebody is about to sign in: from now on the session may be there. */
  began(now: number): void {
    this.made += 1;
    this.#signedIn += 1;
    this.aliveMost = Math.max(this.aliveMost, this.alive(now));
    this.heldMost = Math.max(this.heldMost, this.held(now));
  }

  /** Certain that it never was. */
  neverWas(): void {
    this.made -= 1;
    this.#signedIn -= 1;
  }

  /** It has been signed out, and a read has shown that it is gone. */
  hasEnded(now: number): void {
    this.ended += 1;
    this.#signedIn -= 1;
    this.#rememberedUntil.push(now + tombstoneKeptMs(this.lives) + endedMarginMs);
  }

  /** Nobody will use it any more: what is there of it ends by itself, and is then remembered like any other. */
  isLeft(now: number): void {
    this.left += 1;
    this.#signedIn -= 1;
    this.#leftUntil.push(now + this.lives.idleMs + tombstoneKeptMs(this.lives) + endedMarginMs);
  }

  /** A session that was last asked at `usedAt` has not ended by itself. */
  isSurelyThere(usedAt: number, begunAt: number, now: number): boolean {
    const { idleMs, absoluteMs } = this.lives;
    return now - usedAt < idleMs * surelyThereShare && now - begunAt < absoluteMs * surelyThereShare;
  }

  /** It is to be ended, so that its longest life does not end it. */
  isOld(begunAt: number, now: number): boolean {
    return now - begunAt > (this.lives.absoluteMs * surelyThereShare) / 2;
  }
}

function drop(until: number[], now: number): void {
  while (until[0] !== undefined && until[0] <= now) until.shift();
}
