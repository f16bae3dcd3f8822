/**
 * A request's place behind those before it in its session. Each node starts requests in their order, but a session changes its node, and
 * a later request must not reach the new one while an earlier one has yet to come back from the old one.
 */
export class SessionPlace<Target> {
  /** Null once the app may have started this request. So a chain is never longer than the requests that have waited together. */
  #earlier: SessionPlace<Target> | null;
  /** Where its present attempt has gone. Null before and between attempts. */
  #target: Target | null = null;
  #isOut = false;
  #waiting: (() => void)[] | null = null;

  constructor(earlier: SessionPlace<Target> | null) {
    this.#earlier = earlier;
  }

  /** The nearest request before it that still holds others back. Null if this one no longer has a place. */
  get earlier(): SessionPlace<Target> | null {
    return this.#isOut ? null : this.#findEarlier();
  }

  get target(): Target | null {
    return this.#target;
  }

  /** An attempt has begun, or with null, it has ended without having run. */
  moveTo(target: Target | null): void {
    if (this.#isOut) return;
    this.#target = target;
    this.#wake();
  }

  /** The app may have started the request, and so those before it too. */
  pass(): void {
    this.#earlier = null;
    this.withdraw();
  }

  /** The request holds back nobody any more. The next one then follows those before it. */
  withdraw(): void {
    this.#earlier = this.#findEarlier();
    this.#isOut = true;
    this.#target = null;
    this.#wake();
  }

  /** Calls `wake` once, at the next `moveTo`, `pass` or `withdraw`. */
  onNextChange(wake: () => void): void {
    this.#waiting = [...(this.#waiting ?? []), wake];
  }

  #findEarlier(): SessionPlace<Target> | null {
    let earlier = this.#earlier;
    for (; earlier !== null; earlier = earlier.#earlier) if (!earlier.#isOut) break;
    return earlier;
  }

  #wake(): void {
    const waiting = this.#waiting;
    this.#waiting = null;
    if (waiting !== null) for (const wake of waiting) wake();
  }
}
