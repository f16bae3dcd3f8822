import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** Says for how long something has not got on. */
export class StallTimer {
  readonly #sign: () => number;
  #last: number;
  #sinceMs = performance.now();

  /** `sign`: changes for as long as it gets on. Read at each look. */
  constructor(sign: () => number) {
    this.#sign = sign;
    this.#last = sign();
  }

  /** In milliseconds, at this look. */
  look(): number {
    const now = this.#sign();
    if (now !== this.#last) this.#sinceMs = performance.now();
    this.#last = now;
    return performance.now() - this.#sinceMs;
  }
}

/** What is in a folder. It grows while sessions are saved there, and nobody knows how long that takes. */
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

/** A draft gets another name when it is whole. */
const sizeOf = (path: string): number => statSync(path, { throwIfNoEntry: false })?.size ?? 0;
