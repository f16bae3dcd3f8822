import { setTimeout as sleep } from 'node:timers/promises';
import { attempt } from '@limpet/core';
import { collectGarbage } from './connection/garbage.ts';
import { type MemoryReading, MemoryReleaseRule } from './rules/memory-release.ts';

/** A helper thread frees the buffers that a collection has found, within this time. */
const sweepMs = 1_000;

/**
 * Returns a function that takes the balancer's periodic readings, and gives memory back to the system after a load. V8 would not collect
 * the garbage of a process that has nothing to do, and malloc would keep the freed memory.
 */
export function releaseAfterLoad(): (reading: MemoryReading) => Promise<void> {
  const rule = new MemoryReleaseRule();
  return async (reading) => {
    if (!rule.isDue(reading)) return;
    collectGarbage('major');
    await sleep(sweepMs, null, { ref: false });
    trimMalloc();
    rule.released(attempt(() => process.memoryUsage.rss(), reading.memoryBytes));
  };
}

/**
 * By itself, glibc returns only the free memory at the end of its heap. False where there is no such call: musl and macOS have other
 * allocators, and the owner's NODE_OPTIONS may forbid `node:ffi`.
 */
export function trimMalloc(): boolean {
  return attempt(() => {
    const { dlopen } = process.getBuiltinModule('node:ffi');
    using libc = dlopen(null, { malloc_trim: { arguments: ['u64'], return: 'i32' } });
    libc.functions.malloc_trim(0n);
    return true;
  }, false);
}
