import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';

/**
 * The number of processors, limited by the cgroup quota (a container's `--cpus`). Newer versions of Node apply the quota themselves; Node
 * 20 does not.
 */
export const availableProcessors = (): number =>
  Math.max(1, Math.min(availableParallelism(), Math.floor(quotaOf(read))));

/**
 * The cgroup quota in processors, or Infinity. `read` returns a file's content, or null. The quotas of all ancestors apply too, and in a
 * container the process's own group may appear as the root.
 */
export function quotaOf(read: (path: string) => string | null): number {
  const quotas = (read('/proc/self/cgroup') ?? '').split('\n').flatMap((line) => {
    const [, controllers, group] = /^\d+:([^:]*):(\/.*)$/.exec(line) ?? [];
    if (group === undefined) return [];
    // Version 2 has one hierarchy, without a name.
    if (controllers === '') return upwards(group).map((at) => quota2(read(join('/sys/fs/cgroup', at, 'cpu.max'))));
    if (!controllers?.split(',').includes('cpu')) return [];
    return upwards(group).map((at) => {
      const value = (name: string) => read(join('/sys/fs/cgroup/cpu', at, `cpu.cfs_${name}_us`));
      return worth(value('quota'), value('period'));
    });
  });
  return Math.min(...quotas);
}

const upwards = (group: string): readonly string[] => (group === '/' ? ['/'] : [group, ...upwards(dirname(group))]);

/** `150000 100000`, or `max 100000`. */
function quota2(text: string | null): number {
  const [quota = null, period = null] = (text ?? '').split(' ');
  return worth(quota, period);
}

function worth(quota: string | null, period: string | null): number {
  const share = Number(quota) / Number(period);
  return share > 0 ? share : Number.POSITIVE_INFINITY;
}

function read(path: string): string | null {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return null;
  }
}
