import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join } from 'node:path';

/**
 * How many threads of this process can run at once: as many as there are processors, or as many as the quota of its control
 * group is worth, the `--cpus` of a container. Newer versions of Node see the quota themselves; Node 20 does not.
 */
export const availableProcessors = (): number =>
  Math.max(1, Math.min(availableParallelism(), Math.floor(quotaOf(read))));

/**
 * Processors that the quotas on this process allow, Infinity when there is none. `read` gives a file's content, null where
 * there is none. A group is bound by all above it; in a container the innermost one that can be seen is the root.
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
