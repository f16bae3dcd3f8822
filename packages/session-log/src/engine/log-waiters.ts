import { LimpetError } from '@limpet/core';

interface LogWaiter {
  readonly untilMs: number;
  /** Returns true if it has settled the promise. */
  readonly retry: () => boolean;
  readonly late: () => void;
}

/** Requests that wait for records in other workers' logs, or for a sign-out to reach the disk. `retry` is called after each read of the logs. */
export class LogWaiters {
  readonly #waiters = new Set<LogWaiter>();
  readonly #now: () => number;
  readonly #deadlineMs: number;

  constructor(now: () => number, deadlineMs: number) {
    this.#deadlineMs = deadlineMs;
    this.#now = now;
  }

  get size(): number {
    return this.#waiters.size;
  }

  /** Resolves with the first result of `find` that is not undefined. Rejects if `find` throws, or with LIMPET_DEADLINE after `waitMs`. */
  add<Found>(find: () => Found | undefined, waitMs: number): Promise<Found> {
    return new Promise<Found>((resolve, reject) => {
      const retry = (): boolean => {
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
      this.#waiters.add({ untilMs: this.#now() + waitMs, retry, late });
    });
  }

  retry(): void {
    const now = this.#now();
    for (const wait of this.#waiters) {
      const isOver = wait.retry();
      if (!isOver && now < wait.untilMs) continue;
      this.#waiters.delete(wait);
      if (!isOver) wait.late();
    }
  }
}
