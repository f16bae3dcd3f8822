import { cpus } from 'node:os';
import { join } from 'node:path';
import { listQuotas, type ReadFile, readOrNull } from './resources.ts';

/** /proc/stat counts in hundredths of a second (USER_HZ, proc(5)). */
const tickMs = 10;

/** `os.cpus()` has the same times. But on Linux it also reads each core's frequency, which can take seconds (libuv issue 4098). */
function readMachineIdleMs(read: ReadFile): number {
  const ticks = /^cpu +\d+ \d+ \d+ (\d+)/.exec(read('/proc/stat') ?? '')?.[1];
  return ticks === undefined ? cpus().reduce((sum, { times }) => sum + times.idle, 0) : Number(ticks) * tickMs;
}

/** The processor time that a cgroup has used, by the file of version 2 or that of version 1. */
function readUsedMs(read: ReadFile, folder: string): number {
  const microseconds = /^usage_usec (\d+)/m.exec(read(join(folder, 'cpu.stat')) ?? '')?.[1];
  return microseconds === undefined ? Number(read(join(folder, 'cpuacct.usage'))) / 1e6 : Number(microseconds) / 1e3;
}

/**
 * Returns a clock of the processor time that this process's group could have had and nobody has used. It runs as fast as the machine's idle
 * time, and no faster than what a cgroup leaves of its quota.
 */
export function createIdleClock(read: ReadFile = readOrNull, now = (): number => performance.now()): () => number {
  const quotas = listQuotas(read);
  let last: readonly number[] = [];
  let idleMs = 0;
  return () => {
    const unusedOfQuotas = quotas.map(({ folder, processors }) => processors * now() - readUsedMs(read, folder));
    const unused = [readMachineIdleMs(read), ...unusedOfQuotas];
    idleMs += Math.max(0, Math.min(...unused.map((ms, at) => ms - (last[at] ?? ms))));
    last = unused;
    return idleMs;
  };
}
