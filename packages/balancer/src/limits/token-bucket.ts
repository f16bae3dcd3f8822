/** How often something may happen: `max` times at once, and as many again over each `windowMs`. */
export class TokenBucket {
  readonly #max: number;
  readonly #windowMs: number;
  #left: number;
  #atMs: number;

  constructor(max: number, windowMs: number, nowMs: number) {
    this.#max = max;
    this.#windowMs = windowMs;
    this.#left = max;
    this.#atMs = nowMs;
  }

  /** Counts one. False: it is one too many. */
  take(nowMs: number): boolean {
    this.#left = Math.min(this.#max, this.#left + ((nowMs - this.#atMs) / this.#windowMs) * this.#max);
    this.#atMs = nowMs;
    if (this.#left < 1) return false;
    this.#left -= 1;
    return true;
  }
}
