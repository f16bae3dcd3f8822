/** Under a lasting stream of new connections, downloads get a turn this often. */
export const holdMsMax = 20;

/**
 * Lets downloads give way to new connections. Node accepts one connection in each turn of the event loop. If every turn also worked for
 * downloads, a visitor behind a crowd in the listen backlog would wait until the whole crowd had filled its buffers.
 */
export class Arrivals {
  #hasArrival = false;
  #passed: Promise<void> | null = null;

  /** A connection was accepted in this turn, so more may be waiting. */
  record(): void {
    this.#hasArrival = true;
    this.#passed ??= new Promise((resolve) => this.#watch(performance.now() + holdMsMax, resolve));
  }

  /** Resolves after a turn without a new connection, or after `holdMsMax`. Null if there is nothing to wait for. */
  get passed(): Promise<void> | null {
    return this.#passed;
  }

  #watch(untilMs: number, resolve: () => void): void {
    setImmediate(() => {
      const isOver = !this.#hasArrival || performance.now() >= untilMs;
      this.#hasArrival = false;
      if (!isOver) return this.#watch(untilMs, resolve);
      this.#passed = null;
      resolve();
    });
  }
}

/** One for the process, like its event loop. */
export const arrivals = new Arrivals();
