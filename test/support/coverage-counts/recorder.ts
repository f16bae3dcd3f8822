/** What `scripts/analysis/record-coverage.cjs` offers in a run of `npm run coverage`. */
const recorder = Reflect.get(globalThis, Symbol.for('limpet.coverage')) as
  | { write(): void; readonly everyMs: number }
  | undefined;

/** Writes the counts of this process. */
export const writeCoverage = (): void => recorder?.write();

/** Blocks until the other processes have written their counts, so that a kill loses none. */
export function awaitCoverage(): void {
  if (recorder !== undefined) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1.5 * recorder.everyMs);
}
