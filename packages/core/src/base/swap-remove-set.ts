/** One of a crowd. `at` is the crowd's. */
export interface SetEntry {
  at: number;
}

/**
 * Those who are here now, in no order. Each knows its place, so that nobody is looked up: a Map or Set that thousands a second come and go by
 * is made anew all the time, and what it held before stays in memory until a full collection.
 */
export class SwapRemoveSet<One extends SetEntry> implements Iterable<One> {
  #all: One[] = [];

  get size(): number {
    return this.#all.length;
  }

  enter(one: One): void {
    one.at = this.#all.length;
    this.#all.push(one);
  }

  /** False for one who is not here. */
  leave(one: One): boolean {
    if (this.#all[one.at] !== one) return false;
    const last = this.#all.pop() as One;
    if (last === one) return true;
    this.#all[one.at] = last;
    last.at = one.at;
    return true;
  }

  /** Those who were here; nobody is any more. */
  empty(): readonly One[] {
    const all = this.#all;
    this.#all = [];
    return all;
  }

  [Symbol.iterator](): IterableIterator<One> {
    return this.#all.values();
  }
}
