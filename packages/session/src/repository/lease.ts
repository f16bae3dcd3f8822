/**
 * Whether this process has heard of every change that is older than `ms`. The repository sends invalidations in order with its replies, so
 * the reply to a ping proves that for the time when the ping left. Only durations on one clock are compared.
 */
export class Lease {
  readonly #ms: number;
  readonly #ping: () => Promise<unknown>;
  #heardUpToMs = Number.NEGATIVE_INFINITY;
  #isRenewing = false;

  constructor(ms: number, ping: () => Promise<unknown>) {
    this.#ms = ms;
    this.#ping = ping;
  }

  /** Also renews it in time for the next request. */
  holds(): boolean {
    const nowMs = performance.now();
    const ageMs = nowMs - this.#heardUpToMs;
    if (ageMs > this.#ms / 4 && !this.#isRenewing) void this.#renew(nowMs);
    return ageMs < this.#ms;
  }

  async #renew(nowMs: number): Promise<void> {
    this.#isRenewing = true;
    try {
      await this.#ping();
      this.#heardUpToMs = nowMs;
    } catch {
      // Without a lease each request reads its session, and meets the error there.
    }
    this.#isRenewing = false;
  }
}

/** Resolves when every lease that was held at the call has run out. A timer alone may fire early. */
export async function outwaitLeases(ms: number): Promise<void> {
  const untilMs = performance.now() + ms;
  while (performance.now() < untilMs) await new Promise((resolve) => setTimeout(resolve, untilMs - performance.now()));
}
