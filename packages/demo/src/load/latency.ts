const bucketsPerDoubling = 32;
const bucketMax = 1024;
const leastMs = 0.01;

/** Fixed-size histogram from 10 µs to hours, with buckets about 2 % wide. autocannon's own resolves only whole milliseconds. */
export class Latency {
  readonly #buckets = new Float64Array(bucketMax);
  #count = 0;

  add(ms: number): void {
    const bucket = Math.ceil(Math.log2(Math.max(ms, leastMs) / leastMs) * bucketsPerDoubling);
    const index = Math.min(bucketMax - 1, bucket);
    this.#buckets[index] = (this.#buckets[index] ?? 0) + 1;
    this.#count += 1;
  }

  /** Returns milliseconds for `part` from 0 to 1, or 0 without samples. */
  quantile(part: number): number {
    let left = Math.ceil(part * this.#count);
    if (left === 0) return 0;
    for (const [bucket, count] of this.#buckets.entries()) {
      left -= count;
      if (left <= 0) return leastMs * 2 ** (bucket / bucketsPerDoubling);
    }
    return 0;
  }
}
