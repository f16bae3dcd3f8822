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

/** Deletions after which the entries are copied, on top of one for each entry. */
const deletionsMin = 64;

/**
 * A long-lived map of short-lived entries. V8 rebuilds a Map's table after a few deletions, and in the old generation once the table has
 * reached it. Only a full collection frees those tables and what they refer to. So this class moves on to a new, young Map.
 */
export class TransientMap<Key, Value> {
  #entries = new Map<Key, Value>();
  #deletions = 0;

  get(key: Key): Value | undefined {
    return this.#entries.get(key);
  }

  has(key: Key): boolean {
    return this.#entries.has(key);
  }

  set(key: Key, value: Value): void {
    this.#entries.set(key, value);
  }

  /** A copy, in the order of insertion. */
  values(): Value[] {
    return [...this.#entries.values()];
  }

  delete(key: Key): boolean {
    const entries = this.#entries;
    if (!entries.has(key)) return false;
    if (entries.size === 1) this.#replace(new Map());
    else {
      entries.delete(key);
      this.#deletions += 1;
      if (this.#deletions > deletionsMin + entries.size) this.#replace(new Map(entries));
    }
    return true;
  }

  #replace(entries: Map<Key, Value>): void {
    this.#entries = entries;
    this.#deletions = 0;
  }
}

/** Deletes the keys that were inserted first, until at most `sizeMax` are left. */
export function dropOldest<Key>(table: Map<Key, unknown> | Set<Key>, sizeMax: number): void {
  while (table.size > sizeMax) table.delete(table.keys().next().value as Key);
}
