import { expect, test, vi } from 'vitest';
import { watchUsage } from './resources.ts';

test('reports the last memory figure when no file descriptor is left', () => {
  const read = watchUsage();
  const { memoryBytes } = read();
  expect(memoryBytes).toBeGreaterThan(1024 * 1024);
  const rss = vi.spyOn(process.memoryUsage, 'rss').mockImplementation(() => {
    throw Object.assign(new Error('EMFILE: too many open files, uv_resident_set_memory'), { code: 'EMFILE' });
  });
  try {
    expect(read().memoryBytes).toBe(memoryBytes);
  } finally {
    rss.mockRestore();
  }
});
