import { cpus } from 'node:os';

function readIdleMs(): number {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0);
}

/** Returns a function that tells how many processors have been idle since this call, on average. */
export function watchIdleProcessors(): () => number {
  const [idleMs, sinceMs] = [readIdleMs(), performance.now()];
  return () => (readIdleMs() - idleMs) / (performance.now() - sinceMs);
}
