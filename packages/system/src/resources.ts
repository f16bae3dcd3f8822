import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';
import { attempt, type ProcessUsage } from '@limpet/core';
import { type Pace, processPace } from './pace.ts';

let openFilesMax: number | null = null;

/** Whether an error says that this process, or the machine, has as many files open as it may. */
export const isOutOfFiles = (code: string | undefined): boolean => code === 'EMFILE' || code === 'ENFILE';

/**
 * How many file descriptors this process may have open (`ulimit -n`; Node raises it to the hard limit when it starts). Infinite where
 * the system does not tell: it has no /proc. Read once: later there may be no descriptor left to read it with.
 */
export function readOpenFilesMax(): number {
  openFilesMax ??= parseOpenFilesMax(readOrNull('/proc/self/limits') ?? '');
  return openFilesMax;
}

/** `limits`: the text of /proc/self/limits. */
export function parseOpenFilesMax(limits: string): number {
  const soft = /^Max open files +(\d+)/m.exec(limits)?.[1];
  return soft === undefined ? Number.POSITIVE_INFINITY : Number(soft);
}

/** The number of processors, limited by the quota of this cgroup and of its ancestors (a container's `--cpus`). */
export const availableProcessors = (): number =>
  Math.max(1, Math.min(availableParallelism(), Math.floor(quotaOf(readOrNull))));

/** Returns a file's content, or null. */
export type ReadFile = (path: string) => string | null;

/** The cgroup quota in processors, or Infinity. */
export function quotaOf(read: ReadFile): number {
  const quotas = listCgroups(read, 'cpu').map(({ isVersion2, value }) =>
    isVersion2
      ? quotaOfVersion2(value('cpu.max'))
      : processorsOf(value('cpu.cfs_quota_us'), value('cpu.cfs_period_us')),
  );
  return Math.min(...quotas);
}

/**
 * The memory in bytes at which the kernel ends processes of this container or service, or Infinity. `constrainedBytes` is what Node reports:
 * the lower of the hard and the soft limit of the process's own cgroup.
 */
export function memoryLimitOf(read: ReadFile = readOrNull, constrainedBytes = process.constrainedMemory()): number {
  const groups = listCgroups(read, 'memory');
  const limitsIn = (version2: string, version1: string): readonly number[] =>
    groups.map(({ isVersion2, value }) => Number(value(isVersion2 ? version2 : version1)));
  const isSoft = limitsIn('memory.high', 'memory.soft_limit_in_bytes').includes(constrainedBytes);
  const limits = [...limitsIn('memory.max', 'memory.limit_in_bytes'), isSoft ? 0 : constrainedBytes];
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

interface Cgroup {
  readonly isVersion2: boolean;
  /** Reads one of its files. */
  readonly value: (name: string) => string | null;
}

/** The cgroups that limit this process. The limits of all ancestors apply too, and in a container its own group may appear as the root. */
function listCgroups(read: ReadFile, controller: 'cpu' | 'memory'): readonly Cgroup[] {
  return (read('/proc/self/cgroup') ?? '').split('\n').flatMap((line) => {
    const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    // Version 2 has one hierarchy, without a name.
    const isVersion2 = controllers === '';
    if (group === undefined || !(isVersion2 || controllers?.split(',').includes(controller))) return [];
    const root = join('/sys/fs/cgroup', isVersion2 ? '' : controller);
    return upwards(group).map((at) => ({ isVersion2, value: (name: string) => read(join(root, at, name)) }));
  });
}

const upwards = (group: string): readonly string[] => (group === '/' ? ['/'] : [group, ...upwards(dirname(group))]);

/** `150000 100000`, or `max 100000`. */
function quotaOfVersion2(text: string | null): number {
  const [quota = null, period = null] = (text ?? '').split(' ');
  return processorsOf(quota, period);
}

function processorsOf(quota: string | null, period: string | null): number {
  const share = Number(quota) / Number(period);
  return share > 0 ? share : Number.POSITIVE_INFINITY;
}

export const readOrNull = (path: string): string | null => attempt(() => readFileSync(path, 'latin1'), null);

/** Returns a function that reports the resource usage, with the longest event loop delay since its last call. */
export function watchUsage(pace: Pace = processPace): () => ProcessUsage {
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
    const { user, system } = process.cpuUsage();
    return {
      cpuMs: (user + system) / 1000,
      memoryBytes: readMemory(),
      loopLagMs: pace.consumeLagMs(),
    };
  };
}
