import { expect, test, vi } from 'vitest';
import { clockZeroNow, clusterClock } from './cluster-clock.ts';

test('keeps the same time in all processes when the time of day is changed', async () => {
  /** Whether `clock` reads between two readings of `reference`. Date.now() has whole milliseconds. */
  const agrees = (clock: () => number, reference: () => number): boolean => {
    const [first, reading, last] = [reference(), clock(), reference()];
    return first - 2 <= reading && reading <= last + 2;
  };
  // A process that is descheduled between its readings of two clocks gets another origin, so each check may start anew.
  await vi.waitUntil(() => agrees(clusterClock(clockZeroNow()), Date.now));
  await vi.waitUntil(() => agrees(clusterClock(clockZeroNow() - 3_600_000), () => Date.now() - 3_600_000));
  const zeroMs = clockZeroNow();
  await vi.waitUntil(() => {
    const before = clusterClock(zeroMs);
    const set = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 3_600_000);
    const isSame = agrees(clusterClock(zeroMs), before);
    set.mockRestore();
    return isSame;
  });
  const after = clusterClock(zeroMs);
  const from = after();
  await new Promise((resolve) => setTimeout(resolve, 20));
  expect(after() - from).toBeGreaterThanOrEqual(19);
});
