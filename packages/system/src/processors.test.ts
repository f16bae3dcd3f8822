import { expect, test } from 'vitest';
import { quotaOf } from './resources.ts';

const quotaIn = (files: Readonly<Record<string, string>>): number => quotaOf((path) => files[path] ?? null);

test("reads a container's quota from cgroup v2", () => {
  const inContainer = { '/proc/self/cgroup': '0::/\n' };
  expect(quotaIn({ ...inContainer, '/sys/fs/cgroup/cpu.max': '150000 100000\n' })).toBe(1.5);
  expect(quotaIn({ ...inContainer, '/sys/fs/cgroup/cpu.max': 'max 100000\n' })).toBe(Number.POSITIVE_INFINITY);
});

test('takes the lowest quota of a service and the slices above it', () => {
  const files = {
    '/proc/self/cgroup': '0::/shop.slice/web.service\n',
    '/sys/fs/cgroup/shop.slice/web.service/cpu.max': '800000 100000\n',
    '/sys/fs/cgroup/shop.slice/cpu.max': '300000 100000\n',
  };
  expect(quotaIn(files)).toBe(3);
});

test('reads cgroup v1 up to the root, also for a path that only the host sees', () => {
  const groups = '11:memory:/docker/1f\n4:cpu,cpuacct:/docker/1f\n1:name=systemd:/docker/1f\n0::/\n';
  const quota = (us: string) => ({
    '/proc/self/cgroup': groups,
    '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': `${us}\n`,
    '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '50000\n',
  });
  expect(quotaIn(quota('200000'))).toBe(4);
  expect(quotaIn(quota('-1'))).toBe(Number.POSITIVE_INFINITY);
});

test('finds no quota without control groups', () => {
  expect(quotaIn({})).toBe(Number.POSITIVE_INFINITY);
});
