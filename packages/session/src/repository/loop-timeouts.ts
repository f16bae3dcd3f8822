/** A wait counts turns of this length, in milliseconds. */
const turnMs = 50;

interface PendingTimeout {
  turnsLeft: number;
  readonly late: () => void;
}

/**
 * Waits that end. They count turns of the loop, not time: an app that has blocked the loop for seconds finds the answers
 * that came meanwhile in its sockets, and must not take them for missing.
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

  /** What `answer` gives, or what `late` gives or throws when that takes longer than `ms`. */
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
