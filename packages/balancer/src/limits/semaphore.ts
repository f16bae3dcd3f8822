export class OpenCounter {
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** For a caller that pairs its calls itself. */
  add(change: number): void {
    this.#count += change;
  }

  /** Counts one until the result is called. Further calls of the result do nothing. */
  begin(): () => void {
    this.#count += 1;
    let isOpen = true;
    return () => {
      if (isOpen) this.#count -= 1;
      isOpen = false;
    };
  }
}

export class Semaphore {
  readonly #max: number;
  readonly #taken = new OpenCounter();

  constructor(max: number) {
    this.#max = max;
  }

  get taken(): number {
    return this.#taken.count;
  }

  get isFull(): boolean {
    return this.taken >= this.#max;
  }

  /** Returns a function that releases the permit, or null if none is free. */
  take(): (() => void) | null {
    return this.isFull ? null : this.#taken.begin();
  }
}
