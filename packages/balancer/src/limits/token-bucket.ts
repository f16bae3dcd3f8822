/** Allows a burst of `max`, and refills at `max` per `windowMs`. */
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

  /** Returns false if the bucket is empty. */
  take(nowMs: number): boolean {
    this.#left = Math.min(this.#max, this.#left + ((nowMs - this.#atMs) / this.#windowMs) * this.#max);
    this.#atMs = nowMs;
    if (this.#left < 1) return false;
    this.#left -= 1;
    return true;
  }
}
