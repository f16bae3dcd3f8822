import { LimpetError } from '@limpet/core';

interface LogWaiter {
  readonly untilMs: number;
  /** True when the wait is over: it has told its caller. */
  readonly look: () => boolean;
  readonly late: () => void;
}

/** Requests that wait until something is known here. `look` is called after the logs were read. */
export class LogWaiters {
  readonly #waits = new Set<LogWaiter>();
  readonly #now: () => number;
  readonly #deadlineMs: number;

  constructor(now: () => number, deadlineMs: number) {
    this.#deadlineMs = deadlineMs;
    this.#now = now;
  }

  get size(): number {
    return this.#waits.size;
  }

  /**
   * What `find` gives, at once when it can, else as soon as it gives anything but undefined. Rejects with what it throws,
   * or with LIMPET_DEADLINE after `waitMs`.
   */
  for<Found>(find: () => Found | undefined, waitMs: number): Found | Promise<Found> {
    try {
      const found = find();
      if (found !== undefined) return found;
    } catch (error) {
      return Promise.reject(error);
    }
    return new Promise<Found>((resolve, reject) => {
      const look = (): boolean => {
        try {
          const found = find();
          if (found === undefined) return false;
          resolve(found);
        } catch (error) {
          reject(error);
        }
        return true;
      };
      const late = () =>
        reject(new LimpetError('LIMPET_DEADLINE', { ms: this.#deadlineMs, what: 'the session could not be loaded' }));
      this.#waits.add({ untilMs: this.#now() + waitMs, look, late });
    });
  }

  look(): void {
    const now = this.#now();
    for (const wait of this.#waits) {
      const isOver = wait.look();
      if (!isOver && now < wait.untilMs) continue;
      this.#waits.delete(wait);
      if (!isOver) wait.late();
    }
  }
}
