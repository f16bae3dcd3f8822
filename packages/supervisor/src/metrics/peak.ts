/** At least as long as Prometheus is silent between two looks, mostly. */
const spanMs = 15_000;

/** The highest of the values of the last 15 to 30 seconds: what is high for a moment between two looks is seen all the same. */
export class Peak {
  #before = 0;
  #now = 0;
  #since = Number.NEGATIVE_INFINITY;

  note(value: number, nowMs: number): void {
    this.#turn(nowMs);
    this.#now = Math.max(this.#now, value);
  }

  read(nowMs: number): number {
    this.#turn(nowMs);
    return Math.max(this.#before, this.#now);
  }

  #turn(nowMs: number): void {
    const spans = (nowMs - this.#since) / spanMs;
    if (spans < 1) return;
    this.#before = spans < 2 ? this.#now : 0;
    this.#now = 0;
    this.#since = nowMs;
  }
}
