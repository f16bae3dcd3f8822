import type { ProcessUsage } from '@limpet/core';
import { every } from './every.ts';

/** Between two looks at the loop: it is late by at most so much without being seen. */
const lookMs = 50;

/**
 * Watches what this process takes, from now on. Each call of the result says how late the loop has been since the last one. Not by
 * Node's `monitorEventLoopDelay`: after each reset it leaves out the first delay, which may be the long one.
 */
export function watchUsage(): () => ProcessUsage {
  let lookedAt = performance.now();
  let latestMs = 0;
  const look = (): void => {
    const now = performance.now();
    latestMs = Math.max(latestMs, now - lookedAt - lookMs);
    lookedAt = now;
  };
  every(lookMs, look);
  let memoryBytes = 0;
  /** Node opens a file for it, which fails while the process has no file descriptor left: the last figure stands then. */
  const readMemory = (): number => {
    try {
      memoryBytes = process.memoryUsage.rss();
    } catch {}
    return memoryBytes;
  };
  readMemory();
  return () => {
    const loopLagMs = Math.max(latestMs, performance.now() - lookedAt - lookMs);
    latestMs = 0;
    const { user, system } = process.cpuUsage();
    return { cpuMs: (user + system) / 1000, memoryBytes: readMemory(), loopLagMs };
  };
}
