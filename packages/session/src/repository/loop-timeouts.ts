/** The resolution of a timeout. */
const turnMs = 50;

interface PendingTimeout {
  turnsLeft: number;
  readonly late: () => void;
}

/**
 * Timeouts that count timer ticks instead of elapsed time. After the app has blocked the event loop, replies may be waiting in the sockets,
 * and must not count as late.
 */
export class LoopTimeouts {
  readonly #waits = new Set<PendingTimeout>();
  readonly #timer = setInterval(() => this.#turn(), turnMs).unref();

  /** Calls `late` unless the function returned is called within `ms`. */
  start(ms: number, late: () => void): () => void {
    const wait: PendingTimeout = { turnsLeft: Math.ceil(ms / turnMs), late };
    this.#waits.add(wait);
    return () => void this.#waits.delete(wait);
  }

  /** Settles like `answer`, or after `ms` with the result or exception of `late`. */
  within<T>(ms: number, answer: Promise<T>, late: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const done = this.start(ms, () => {
        try {
          resolve(late());
        } catch (error) {
          reject(error);
        }
      });
      answer.then(resolve, reject).finally(done);
    });
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#waits.clear();
  }

  #turn(): void {
    for (const wait of this.#waits) {
      wait.turnsLeft -= 1;
      if (wait.turnsLeft > 0) continue;
      this.#waits.delete(wait);
      wait.late();
    }
  }
}
