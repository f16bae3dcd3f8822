import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Measures the time since the last progress. */
export class StallTimer {
  readonly #sign: () => number;
  #last: number;
  #sinceMs = performance.now();

  /** `sign` returns a value that changes whenever there is progress. */
  constructor(sign: () => number) {
    this.#sign = sign;
    this.#last = sign();
  }

  /** Samples the value, and returns the milliseconds since it last changed. */
  look(): number {
    const now = this.#sign();
    if (now !== this.#last) this.#sinceMs = performance.now();
    this.#last = now;
    return performance.now() - this.#sinceMs;
  }
}

/** Total size of a folder. Its growth shows that a save of sessions, which may take any time, is making progress. */
export function bytesIn(folder: string): number {
  try {
    return readdirSync(folder, { recursive: true, encoding: 'utf8' }).reduce(
      (sum, name) => sum + sizeOf(join(folder, name)),
      0,
    );
  } catch {
    return 0;
  }
}

/** A draft may have been renamed since the folder was listed. */
const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
