interface Waiter {
  readonly start: () => void;
  next: Waiter | null;
}

/**
 * Lets only so many calls to one primary run at once, and the others wait in their order. An import makes all its calls in one turn. If they
 * were all sent, the last would pass their deadline in the queue, and their repetitions would keep the primary from ever catching up.
 */
export class CallWindow {
  readonly #now: () => number;
  #free: number;
  #first: Waiter | null = null;
  #last: Waiter | null = null;
  #succeededAtMs = Number.NEGATIVE_INFINITY;

  constructor(callsMax: number, now = (): number => performance.now()) {
    this.#free = callsMax;
    this.#now = now;
  }

  /**
   * Runs `call` when there is room. It gets what is left of `waitMs`. The wait behind calls that succeed does not count, and so only
   * a primary that does not reply uses that time up.
   */
  async run<Result>(waitMs: number, call: (leftMs: number) => Promise<Result>): Promise<Result> {
    // Nothing is sent before the caller's own code has ended, which may take seconds.
    await null;
    let leftMs = waitMs;
    if (this.#free > 0) this.#free -= 1;
    else {
      const sinceMs = this.#now();
      await new Promise<void>((start) => this.#enqueue({ start, next: null }));
      leftMs -= this.#now() - Math.max(sinceMs, this.#succeededAtMs);
    }
    try {
      const result = await call(leftMs);
      this.#succeededAtMs = this.#now();
      return result;
    } finally {
      this.#startNext();
    }
  }

  #enqueue(waiter: Waiter): void {
    if (this.#last === null) this.#first = waiter;
    else this.#last.next = waiter;
    this.#last = waiter;
  }

  #startNext(): void {
    const waiter = this.#first;
    if (waiter === null) {
      this.#free += 1;
      return;
    }
    this.#first = waiter.next;
    if (this.#first === null) this.#last = null;
    waiter.start();
  }
}
