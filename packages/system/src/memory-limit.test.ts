import { expect, test } from 'vitest';
import { memoryLimitOf } from './resources.ts';

const none = Number.POSITIVE_INFINITY;
const version2 = (files: Readonly<Record<string, string>>) => ({ cgroups: '0::/slice/shop\n', files });
const version1 = (files: Readonly<Record<string, string>>) => ({ cgroups: '4:memory:/docker/abc\n3:cpu:/\n', files });

test.each([
  ['no limit', version2({ 'slice/shop/memory.max': 'max\n' }), 0, none],
  ['a hard limit', version2({ 'slice/shop/memory.max': '500\n' }), 500, 500],
  ['the hard limit of an ancestor', version2({ 'slice/memory.max': '500\n' }), 0, 500],
  ['only a soft limit', version2({ 'slice/shop/memory.high': '200\n' }), 200, none],
  ['both', version2({ 'slice/shop/memory.high': '200\n', 'slice/shop/memory.max': '500\n' }), 200, 500],
  ['both at one size', version2({ 'slice/shop/memory.high': '500\n', 'slice/shop/memory.max': '500\n' }), 500, 500],
  ["a container's reservation in version 1", version1({ 'memory/memory.soft_limit_in_bytes': '200\n' }), 200, none],
  ["a container's limit in version 1", version1({ 'memory/memory.limit_in_bytes': '500\n' }), 500, 500],
  ['a limit that only Node knows', version2({}), 300, 300],
])('finds the hard limit of memory with %s', (_, { cgroups, files }, constrainedBytes, expected) => {
  const read = (path: string) =>
    path === '/proc/self/cgroup' ? cgroups : (files[path.replace('/sys/fs/cgroup/', '')] ?? null);
  expect(memoryLimitOf(read, constrainedBytes)).toBe(expected);
});
