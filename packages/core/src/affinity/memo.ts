interface MemoEntry {
  readonly compute: (text: string) => unknown;
  text: string;
  value: unknown;
}

/** The number of functions whose last result is cached. The oldest entry is evicted first. */
const resultsMax = 8;

/** The last result of some pure functions, for one client connection: its requests mostly carry the same cookies. */
export class Memo {
  readonly #results: MemoEntry[] = [];

  /** `compute(text)`. The function must depend on nothing else that changes: not on the time, nor on the pin table. */
  of<Value>(compute: (text: string) => Value, text: string): Value {
    for (const result of this.#results) {
      if (result.compute !== compute) continue;
      if (result.text !== text) result.value = compute(text);
      // Assign even if equal: V8 compares identical strings faster than equal ones.
      result.text = text;
      return result.value as Value;
    }
    const value = compute(text);
    if (this.#results.push({ compute, text, value }) > resultsMax) this.#results.shift();
    return value;
  }
}

/** `compute(text)`, from the memo if there is one. */
export const memoized = <Value>(memo: Memo | undefined, compute: (text: string) => Value, text: string): Value =>
  memo === undefined ? compute(text) : memo.of(compute, text);
