/** Adds up counters that restart at zero with each incarnation. */
export class CumulativeTotals<Counted> {
  readonly #add: (one: Counted, other: Counted) => Counted;
  #earlier: Counted;
  #incarnation = 0;
  #present: Counted;

  constructor(nothing: Counted, add: (one: Counted, other: Counted) => Counted) {
    this.#add = add;
    this.#earlier = nothing;
    this.#present = nothing;
  }

  /** `counted`: all that this incarnation has counted so far. */
  take(incarnation: number, counted: Counted): void {
    if (incarnation < this.#incarnation) return;
    if (incarnation > this.#incarnation) this.#earlier = this.total;
    this.#incarnation = incarnation;
    this.#present = counted;
  }

  get total(): Counted {
    return this.#add(this.#earlier, this.#present);
  }
}
