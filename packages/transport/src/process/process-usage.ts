import type { ProcessUsage } from '@limpet/core';
import { every } from './every.ts';

/** The sampling interval. Shorter delays of the event loop may go unnoticed. */
const lookMs = 50;

/**
 * Returns a function that reports the resource usage, with the longest event loop delay since its last call. Node's `monitorEventLoopDelay`
 * is not used, because it drops the first delay after each reset, which may be the long one.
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
  /** `rss()` opens a file, which fails when the process is out of descriptors. The last value is reported then. */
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
