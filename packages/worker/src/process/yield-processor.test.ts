import { expect, test } from 'vitest';
import { pauseAfter } from './yield-processor.ts';

test('does not pause a start that has had a processor to itself', () => {
  expect(pauseAfter({ ranMs: 5, waitedMs: 0 })).toBe(0);
});

test('pauses longer the more the start has competed, up to four times its own work', () => {
  expect([1, 2, 3, 500].map((waitedMs) => pauseAfter({ ranMs: 5, waitedMs }))).toEqual([8, 16, 20, 20]);
});
