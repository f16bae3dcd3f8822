/** A worker is behind if a ping takes this long, while this many requests end that the worker had read before. */
const [behindMs, behindRequests] = [200, 64];
/** The first limit and the lowest, as shares of the rate at which all requests have ended during that ping. */
const [firstShare, lowestShare] = [0.9, 0.5];
/** A ping that shows the worker behind lowers the limit by the first share. Each second of quick pings raises it by the second. */
const [lowerShare, raiseShare] = [0.1, 0.25];
/** Requests may go together for at most this much of the rate. */
const burstMs = 50;

/**
 * Paces the requests of an overloaded app that does its work after a wait, as for a database. Its worker reads requests much faster than it
 * can finish them. So the window would let a whole queue in, whose work then comes at once, and mostly too late.
 */
export class SendRate {
  /** 0: there is no limit. */
  #perMs = 0;
  #lowestPerMs = 0;
  #adjustedAtMs = 0;
  #tokens = 0;
  #filledAtMs = 0;
  /** The requests that have ended during the running ping, and those of them that the worker had read before it. */
  #ended = 0;
  #endedLate = 0;

  /** Call during a ping, for the end of each request. */
  countEnded(wasReadBefore: boolean): void {
    this.#ended += 1;
    this.#endedLate += Number(wasReadBefore);
  }

  endPing(tookMs: number, isOverloaded: boolean, nowMs: number): void {
    const [ended, endedLate, sinceMs] = [this.#ended, this.#endedLate, nowMs - this.#adjustedAtMs];
    this.#ended = 0;
    this.#endedLate = 0;
    this.#adjustedAtMs = nowMs;
    if (!isOverloaded) this.#perMs = 0;
    else if (this.#perMs > 0) {
      const step = tookMs >= behindMs ? -lowerShare : (raiseShare * Math.min(sinceMs, 1_000)) / 1_000;
      this.#perMs = Math.max(this.#lowestPerMs, this.#perMs * (1 + step));
    } else if (endedLate >= behindRequests && tookMs >= behindMs) {
      this.#perMs = (firstShare * ended) / tookMs;
      this.#lowestPerMs = (lowestShare * ended) / tookMs;
      this.#tokens = 0;
      this.#filledAtMs = nowMs;
    }
  }

  get isLimited(): boolean {
    return this.#perMs > 0;
  }

  allows(nowMs: number): boolean {
    if (!this.isLimited) return true;
    this.#tokens = Math.min(1 + this.#perMs * burstMs, this.#tokens + this.#perMs * (nowMs - this.#filledAtMs));
    this.#filledAtMs = nowMs;
    return this.#tokens >= 1;
  }

  countSent(): void {
    this.#tokens -= 1;
  }
}
