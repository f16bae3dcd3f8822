import { arrivals } from '../connection/arrivals.ts';
import { fullBatchesPerTurn } from '../limits/limits.ts';

/**
 * Spreads the full batches of all responses over turns of the event loop, the oldest first. Node accepts one connection in each turn, so
 * hundreds of downloads in one turn would lock new clients out.
 */
export class BatchQueue {
  readonly #waiting = new Set<() => void>();
  #isScheduled = false;

  /** `send` must not throw. */
  add(send: () => void): void {
    this.#waiting.add(send);
    this.#schedule();
  }

  delete(send: () => void): void {
    this.#waiting.delete(send);
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    const send = (): void => this.#sendOldest();
    setImmediate(() => arrivals.passed?.then(send) ?? send());
  }

  #sendOldest(): void {
    let left = fullBatchesPerTurn;
    for (const send of this.#waiting) {
      if (left-- === 0) break;
      this.#waiting.delete(send);
      send();
    }
    this.#isScheduled = false;
    this.#schedule();
  }
}
