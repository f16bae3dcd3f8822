/** A worker is behind if a ping takes this long, while this many requests end that the worker had read before. */
const [behindMs, behindRequests] = [200, 64];
/** A limit begins when a ping takes this long, and the worker has been behind within `againMs` before. Once, it may have run a job. */
const [farBehindMs, againMs] = [600, 8_000];
/** More clients than this share of the responses must also have given up. A crowd that waits is served soonest without a limit. */
const givenUpShare = 0.05;
/** The limit doubles within this time, and ends after `limitMs`, unless the worker falls behind again. */
const [doubledAfterMs, limitMs] = [4_000, 6_000];
/** Requests may go together for at most this much of the rate. */
const burstMs = 50;

/**
 * Limits the rate of requests for an app that does its work after a wait, as for a database. Its worker reads requests much faster than it
 * can finish them. So the window would let a whole queue in, whose work then comes at once, and mostly too late.
 */
export class SendRate {
  /** 0: there is no limit. */
  #perMs = 0;
  #limitedAtMs = 0;
  #tokens = 0;
  #filledAtMs = 0;
  /** The earlier requests that have ended during the running ping. */
  #ended = 0;
  #behindAtMs = Number.NEGATIVE_INFINITY;
  /** The responses, and the clients that have given up, since the worker was last behind. */
  #responses = 0;
  #givenUp = 0;

  get isLimited(): boolean {
    return this.#perMs > 0;
  }

  /** Call during a ping, for the end of each request that the worker had read before. */
  countEnded(): void {
    this.#ended += 1;
  }

  countResponse(): void {
    this.#responses += 1;
  }

  countGivenUp(): void {
    this.#givenUp += 1;
  }

  /** If the worker is behind, the rate at which it has worked becomes the limit. */
  endPing(tookMs: number, nowMs: number): void {
    const [ended, responses, sinceMs] = [this.#ended, this.#responses, nowMs - this.#behindAtMs];
    this.#ended = 0;
    if (ended < behindRequests || tookMs < behindMs) return;
    const isTooLate = tookMs >= farBehindMs && sinceMs <= againMs && this.#givenUp > givenUpShare * responses;
    this.#behindAtMs = nowMs;
    this.#responses = 0;
    this.#givenUp = 0;
    if (!this.isLimited && !isTooLate) return;
    // A job may have taken most of the ping's time, so the limit is never below what was served on average.
    this.#perMs = Math.max(ended / tookMs, responses / sinceMs);
    this.#limitedAtMs = nowMs;
    this.#tokens = 0;
    this.#filledAtMs = nowMs;
  }

  allows(nowMs: number): boolean {
    const sinceMs = nowMs - this.#limitedAtMs;
    if (sinceMs >= limitMs) this.#perMs = 0;
    if (!this.isLimited) return true;
    const perMs = this.#perMs * (1 + (sinceMs / doubledAfterMs) ** 3);
    this.#tokens = Math.min(1 + perMs * burstMs, this.#tokens + perMs * (nowMs - this.#filledAtMs));
    this.#filledAtMs = nowMs;
    return this.#tokens >= 1;
  }

  countSent(): void {
    this.#tokens -= 1;
  }
}
