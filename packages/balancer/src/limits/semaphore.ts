/** How many of something are open. */
export class OpenCounter {
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** For a caller that pairs its calls itself. */
  add(change: 1 | -1): void {
    this.#count += change;
  }

  /** Counts one until the result is called, once however often it is called. */
  begin(): () => void {
    this.#count += 1;
    let isOpen = true;
    return () => {
      if (isOpen) this.#count -= 1;
      isOpen = false;
    };
  }
}

/** How many of something there may be at a time, and how many there are. */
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

  /** Takes a place; null: there is none. Returns what gives it back. */
  take(): (() => void) | null {
    return this.isFull ? null : this.#taken.begin();
  }
}
