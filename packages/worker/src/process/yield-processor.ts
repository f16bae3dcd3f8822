import { readFileSync } from 'node:fs';
import { onModuleLoaded } from './loaded-modules.ts';

/** The work between two pauses, in milliseconds. A request that has to share its processor with this start waits no longer. */
const sliceMs = 4;
/** The longest pause, as a multiple of the work before it. */
const pauseFactorMax = 4;

/** How long the main thread has run so far, and how long it has waited for a processor (sched-stats in the kernel's documentation). */
export interface SchedulerTimes {
  readonly ranMs: number;
  readonly waitedMs: number;
}

/** The pause after a slice. A thread that has not waited has taken time from nobody, and gets no pause. */
export const pauseAfter = ({ ranMs, waitedMs }: SchedulerTimes): number =>
  pauseFactorMax * Math.min(ranMs, 2 * waitedMs);

function readSchedulerTimes(): SchedulerTimes | null {
  try {
    const [ranNs = 0, waitedNs = 0] = readFileSync('/proc/self/schedstat', 'latin1').split(' ').map(Number);
    return { ranMs: ranNs / 1e6, waitedMs: waitedNs / 1e6 };
  } catch {
    return null;
  }
}

/**
 * While the app loads, pauses between its CommonJS modules whenever other processes want the processor too, for `totalMs` at most. A lower
 * priority would be simpler, but only root can raise it again. Returns the function that ends this.
 */
export function yieldWhileLoading(totalMs: number): () => void {
  const sleeper = new Int32Array(new SharedArrayBuffer(4));
  let leftMs = totalMs;
  let [last, lastAtMs] = [readSchedulerTimes(), performance.now()];
  onModuleLoaded(() => {
    const now = leftMs > 0 && performance.now() - lastAtMs >= sliceMs ? readSchedulerTimes() : null;
    if (now === null || last === null) return;
    const pauseMs = Math.min(
      leftMs,
      pauseAfter({ ranMs: now.ranMs - last.ranMs, waitedMs: now.waitedMs - last.waitedMs }),
    );
    leftMs -= pauseMs;
    Atomics.wait(sleeper, 0, 0, pauseMs);
    [last, lastAtMs] = [readSchedulerTimes(), performance.now()];
  });
  return () => {
    leftMs = 0;
  };
}
