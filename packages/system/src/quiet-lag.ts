import { performance } from 'node:perf_hooks';
import type { Pace } from './pace.ts';

/**
 * While the pace is quiet, no timer shows how long the event loop is blocked. So this records how long each iteration of the loop works, until
 * the returned function is called. An unreferenced immediate runs after each iteration that the loop makes anyway, and causes none.
 */
export function watchQuietLag(pace: Pick<Pace, 'onChange' | 'recordLag'>, readBusyMs = readLoopBusyMs): () => void {
  let immediate: NodeJS.Immediate | undefined;
  let busyMs = 0;
  const measure = (): void => {
    const beforeMs = busyMs;
    busyMs = readBusyMs();
    pace.recordLag(busyMs - beforeMs);
    immediate = setImmediate(measure).unref();
  };
  const stopListening = pace.onChange((isQuiet) => {
    clearImmediate(immediate);
    // The block that has just ended may be the reason to wake.
    if (!isQuiet) return pace.recordLag(readBusyMs() - busyMs);
    busyMs = readBusyMs();
    immediate = setImmediate(measure).unref();
  });
  return () => {
    stopListening();
    clearImmediate(immediate);
  };
}

/** All the time in which the event loop has not waited for an event. */
const readLoopBusyMs = (): number => performance.now() - performance.nodeTiming.idleTime;
