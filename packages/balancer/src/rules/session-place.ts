/**
 * A request's place behind the one before it in its session. Each node starts requests in their order, but a session changes its node, and
 * a later request must not reach the new one while an earlier one has yet to come back from the old one.
 */
export class SessionPlace<Target> {
  /** Null once the app may have started this request. So a chain is never longer than the requests that wait. */
  #earlier: SessionPlace<Target> | null;
  /** Where its present attempt has gone. Null before and between attempts. */
  #target: Target | null = null;
  #isPassed = false;
  #wakeNext: (() => void) | null = null;

  constructor(earlier: SessionPlace<Target> | null) {
    this.#earlier = earlier;
  }

  /** The request before it, unless one of the two holds back nobody any more. */
  get earlier(): SessionPlace<Target> | null {
    return this.#earlier === null || this.#earlier.#isPassed ? null : this.#earlier;
  }

  get target(): Target | null {
    return this.#target;
  }

  /** An attempt has begun, or with null, it has ended without having run. */
  moveTo(target: Target | null): void {
    if (this.#isPassed) return;
    this.#target = target;
    this.#wake();
  }

  /** The app may have started the request, or it is over. Further calls do nothing. */
  pass(): void {
    this.#isPassed = true;
    this.#earlier = null;
    this.#target = null;
    this.#wake();
  }

  /** Calls `wake` once, at the next `moveTo` or `pass`. Only the next request of the session may wait for that. */
  onNextChange(wake: () => void): void {
    this.#wakeNext = wake;
  }

  #wake(): void {
    this.#wakeNext?.();
    this.#wakeNext = null;
  }
}
