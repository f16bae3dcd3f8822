import { afterEach, expect, test, vi } from 'vitest';
import { toTimeOfDay } from './time-of-day.ts';

afterEach(() => vi.useRealTimers());

test('follows every step of the time of day, and no rounding', () => {
  const startMs = 1_800_000_000_000;
  const converted = [0, 1, 3_600_000, 3_600_001, -3_600_000].map((stepMs) => {
    vi.setSystemTime(startMs + stepMs);
    return toTimeOfDay({ now: () => startMs + 0.4 }, startMs) - startMs;
  });
  expect(converted).toEqual([0, 0, 3_600_000, 3_600_000, -3_600_000]);
  expect(toTimeOfDay({}, startMs)).toBe(startMs);
});
