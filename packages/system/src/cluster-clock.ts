/** The monotonic clock, whose origin (usually the boot) is the same for all processes of the machine. */
export const machineMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** The origin of the monotonic clock in Unix milliseconds, according to the current wall clock. */
export const clockZeroNow = (): number => Date.now() - machineMs();

/**
 * A clock in Unix milliseconds on which all processes of a cluster agree. Without it, a process started after the wall clock was changed
 * would disagree with the others, and could expire sessions that are in use.
 */
export function clusterClock(zeroMs: number | undefined): () => number {
  const startMs = zeroMs === undefined ? performance.timeOrigin : zeroMs + machineMs() - performance.now();
  // The global is a getter, which would run for every reading.
  const clock = performance;
  return () => startMs + clock.now();
}
