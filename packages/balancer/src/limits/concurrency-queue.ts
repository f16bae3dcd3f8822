import { planRetries } from '@limpet/core';
import { quarantineMax, retriesWaitingMax } from './limits.ts';

/** A concurrency limit with a bounded FIFO queue. */
abstract class ConcurrencyQueue {
  #taken = 0;
  readonly #waiting: (() => void)[] = [];

  protected abstract get places(): number;
  protected abstract get waitingMax(): number;

  /** Resolves to a function that releases the permit, or to null if `ms` has passed or the queue is full. */
  acquire(ms: number): Promise<(() => void) | null> {
    if (this.#waiting.length === 0 && this.#taken < this.places) return Promise.resolve(this.#ticket());
    if (ms <= 0 || this.#waiting.length >= this.waitingMax) return Promise.resolve(null);
    return new Promise((resolve) => {
      const turn = () => {
        clearTimeout(timer);
        resolve(this.#ticket());
      };
      const timer = setTimeout(() => {
        this.#waiting.splice(this.#waiting.indexOf(turn), 1);
        resolve(null);
      }, ms);
      this.#waiting.push(turn);
    });
  }

  #ticket(): () => void {
    this.#taken += 1;
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.#taken -= 1;
      while (this.#taken < this.places) {
        const next = this.#waiting.shift();
        if (next === undefined) return;
        next();
      }
    };
  }
}

/** Runs requests that are suspected of crashing a worker one at a time, so that they cannot crash several workers at once. */
export class CrashQuarantine extends ConcurrencyQueue {
  protected override readonly places = 1;
  protected override readonly waitingMax = quarantineMax;
}

/**
 * Limits retries to a share of the requests in flight. When a node dies, all its requests are retried at once and could overload the other
 * nodes. Retries above the limit wait instead of failing.
 */
export class RetryBudget extends ConcurrencyQueue {
  /** Requests in flight at this balancer. */
  underWay = 0;
  protected override readonly waitingMax = retriesWaitingMax;

  protected override get places(): number {
    return planRetries(this.underWay);
  }
}

/** Releases a permit when the result is called, or after `holdMs` at the latest. */
export function holdPermit(release: () => void, holdMs: number): () => void {
  const timer = setTimeout(release, holdMs);
  return () => {
    clearTimeout(timer);
    release();
  };
}
