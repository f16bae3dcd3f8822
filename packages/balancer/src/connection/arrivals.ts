/** Downloads get a turn this often. */
export const holdMsMax = 20;
/** Downloads wait for at most this share of the time, so that they do not crawl while connections keep arriving. */
const holdShareMax = 0.1;
/** What they have not used of that share within this time is left for a crowd. */
export const savedForMs = 30_000;

/**
 * Lets downloads give way to new connections. Node accepts one connection in each turn of the event loop. If every turn also worked for
 * downloads, a visitor behind a crowd in the listen backlog would wait until the whole crowd had filled its buffers.
 */
export class Arrivals {
  #hasArrival = false;
  #passed: Promise<void> | null = null;
  #nextHoldMs = Number.NEGATIVE_INFINITY;

  /** A connection was accepted in this turn, so more may be waiting. */
  record(): void {
    this.#hasArrival = true;
    const nowMs = performance.now();
    if (nowMs >= this.#nextHoldMs) this.#passed ??= new Promise((resolve) => this.#watch(nowMs, resolve));
  }

  /** Resolves after a turn without a new connection, or after `holdMsMax`. Null if there is nothing to wait for. */
  get passed(): Promise<void> | null {
    return this.#passed;
  }

  #watch(sinceMs: number, resolve: () => void): void {
    setImmediate(() => {
      const heldMs = Math.min(performance.now() - sinceMs, holdMsMax);
      const isOver = !this.#hasArrival || heldMs === holdMsMax;
      this.#hasArrival = false;
      if (!isOver) return this.#watch(sinceMs, resolve);
      this.#nextHoldMs = Math.max(this.#nextHoldMs, sinceMs - savedForMs) + heldMs / holdShareMax;
      this.#passed = null;
      resolve();
    });
  }
}

/** One for the process, like its event loop. */
export const arrivals = new Arrivals();
