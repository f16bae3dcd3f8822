/** The usual scrape interval of Prometheus. */
const spanMs = 15_000;

/** The maximum of the last 15 to 30 seconds, so that a spike between two scrapes is not missed. */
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
