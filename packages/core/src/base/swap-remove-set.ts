/** `at` is the item's index. Only the set may change it. */
export interface SetEntry {
  at: number;
}

/**
 * An unordered set. Each item stores its own index, so removal needs no lookup. With thousands of insertions and removals per second, a Map
 * or Set keeps reallocating its table, and the old tables stay in memory until a full garbage collection.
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

  /** Returns false if the item is not in the set. */
  leave(one: One): boolean {
    if (this.#all[one.at] !== one) return false;
    const last = this.#all.pop() as One;
    if (last === one) return true;
    this.#all[one.at] = last;
    last.at = one.at;
    return true;
  }

  /** Removes and returns all items. */
  empty(): readonly One[] {
    const all = this.#all;
    this.#all = [];
    return all;
  }

  [Symbol.iterator](): IterableIterator<One> {
    return this.#all.values();
  }
}
