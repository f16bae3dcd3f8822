import { expect, test, vi } from 'vitest';
import { clockZeroNow, clusterClock } from './cluster-clock.ts';

test('cluster clock: the time of day is set: processes before and after have the same time, and it goes on', async () => {
  const zeroMs = clockZeroNow();
  const before = clusterClock(zeroMs);
  expect(Math.abs(before() - Date.now())).toBeLessThan(1_000);
  const set = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000);
  const after = clusterClock(zeroMs);
  expect(Math.abs(after() - before())).toBeLessThan(100);
  set.mockRestore();
  const anotherZero = clusterClock(clockZeroNow() - 3_600_000);
  expect(Math.abs(anotherZero() - (Date.now() - 3_600_000))).toBeLessThan(1_000);
  const from = after();
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(after() - from).toBeGreaterThanOrEqual(19);
});
