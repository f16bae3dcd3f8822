import { planRetries } from '@limpet/core';
import { quarantineMax, retriesWaitingMax } from './limits.ts';

/** So many at a time; the others wait in order, and there are not too many of them. */
abstract class ConcurrencyQueue {
  #taken = 0;
  readonly #waiting: (() => void)[] = [];

  protected abstract get places(): number;
  protected abstract get waitingMax(): number;

  /** A place, or null when none came free within `ms` or too many wait. Give it back by calling the result. */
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

/** One at a time: suspects of a worker's death must not meet, or one crash would take several workers (P21). */
export class CrashQuarantine extends ConcurrencyQueue {
  protected override readonly places = 1;
  protected override readonly waitingMax = quarantineMax;
}

/**
 * Repetitions, a share of what is under way: when a node dies, all its requests come again at once, and must not bury
 * those who have not failed (P20). They wait rather than fail: none of them has done anything wrong.
 */
export class RetryBudget extends ConcurrencyQueue {
  /** Requests of this balancer that have come and are not answered. */
  underWay = 0;
  protected override readonly waitingMax = retriesWaitingMax;

  protected override get places(): number {
    return planRetries(this.underWay);
  }
}

/** Gives a place back when its request is done with it, or when it has had it for long enough. */
export function holdPermit(release: () => void, holdMs: number): () => void {
  const timer = setTimeout(release, holdMs);
  return () => {
    clearTimeout(timer);
    release();
  };
}
