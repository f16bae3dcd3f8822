import { expect, test } from 'vitest';
import { createIdleClock } from './idle-time.ts';

type Files = Readonly<Record<string, string>>;

/** The idle time of one second, in which three of the machine's processors are idle. `filesAt` gives the other files. */
function idleMsOf(filesAt: (seconds: number) => Files): number {
  let seconds = 5;
  const files = (): Files => ({ '/proc/stat': `cpu  9 0 9 ${300 * seconds} 7 0\ncpu0 1 0 1 1\n`, ...filesAt(seconds) });
  const readIdleMs = createIdleClock(
    (path) => files()[path] ?? null,
    () => 1_000 * seconds,
  );
  const before = readIdleMs();
  seconds += 1;
  return readIdleMs() - before;
}

test("counts the machine's idle time if no cgroup has a quota", () => {
  expect(idleMsOf(() => ({ '/proc/self/cgroup': '0::/\n', '/sys/fs/cgroup/cpu.max': 'max 100000\n' }))).toBe(3_000);
});

test('counts only what a cgroup of version 2 leaves of its quota, also if that is less than one processor', () => {
  const filesAt = (seconds: number): Files => ({
    '/proc/self/cgroup': '0::/site\n',
    '/sys/fs/cgroup/site/cpu.max': '25000 100000\n',
    '/sys/fs/cgroup/site/cpu.stat': `usage_usec ${200_000 * seconds}\nuser_usec 1\n`,
  });
  expect(idleMsOf(filesAt)).toBe(50);
});

test('counts only what a cgroup of version 1 leaves of its quota', () => {
  const filesAt = (seconds: number): Files => ({
    '/proc/self/cgroup': '3:cpu,cpuacct:/\n',
    '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '200000\n',
    '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
    '/sys/fs/cgroup/cpu/cpuacct.usage': `${1_500_000_000 * seconds}\n`,
  });
  expect(idleMsOf(filesAt)).toBe(500);
});
