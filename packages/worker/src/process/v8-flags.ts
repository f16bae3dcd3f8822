import { setFlagsFromString } from 'node:v8';

/** From this many sessions on, freeing the buffers of the cache and the index would add milliseconds to each full collection. */
export const concurrentSweepSessions = 2_000;

/**
 * As in a balancer: a request's objects are short-lived and belong in the young generation, and buffers are freed without a helper thread
 * (docs/design/performance.md).
 */
export function setWorkerFlags(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
  setFlagsFromString('--no-concurrent-array-buffer-sweeping');
}

/** Returns a function that takes the worker's number of sessions. Once that reaches the limit, a helper thread frees all buffers. */
export function sweepBuffersBySessions(setFlags = setFlagsFromString): (sessions: number) => void {
  let isConcurrent = false;
  return (sessions) => {
    if (isConcurrent || sessions < concurrentSweepSessions) return;
    isConcurrent = true;
    setFlags('--concurrent-array-buffer-sweeping');
  };
}
