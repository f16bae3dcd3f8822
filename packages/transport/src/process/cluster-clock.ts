/** Milliseconds since the machine was started, or from another moment that is one for all its processes. */
const machineMs = (): number => Number(process.hrtime.bigint()) / 1e6;

/** When the machine's own clock stood at zero, by what the time of day is now: in milliseconds since the epoch. */
export const clockZeroNow = (): number => Date.now() - machineMs();

/**
 * The time as all processes of a cluster have it, in milliseconds since the epoch. The time of day may be set while they run; each
 * process would go on by what it was at its own start, and one that starts later would take sessions in use for long forgotten.
 */
export function clusterClock(zeroMs: number | undefined): () => number {
  const startMs = zeroMs === undefined ? performance.timeOrigin : zeroMs + machineMs() - performance.now();
  return () => startMs + performance.now();
}
