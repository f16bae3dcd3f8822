import { expect, test } from 'vitest';
import { SendWindow } from './send-window.ts';

/** Fills the window, and pings a worker that needs `tookMs` to read so many requests. Returns the size after ten rounds. */
function settle(tookMs: (requests: number) => number, queuedMs = 0, window = new SendWindow()): number {
  for (let round = 0, nowMs = 0; round < 10; round++) {
    const requests = window.room;
    while (window.room > 0) window.enter(false);
    window.beginPing(nowMs);
    nowMs += tookMs(requests);
    window.endPing(nowMs, queuedMs);
  }
  return window.room;
}

test('holds what the worker reads in 75 ms', () => {
  expect([1, 5, 500].map((pageMs) => settle((requests) => requests * pageMs))).toEqual([75, 15, 2]);
});

test('grows again as soon as the worker is quick', () => {
  const window = new SendWindow();
  expect(settle(() => 5_000, 0, window)).toBe(2);
  expect(settle(() => 1, 0, window)).toBe(256);
});

test('grows with the queue if a background job makes each turn long', () => {
  expect(settle((requests) => 100 + requests, 0)).toBeLessThan(5);
  expect(settle((requests) => 100 + requests, 800)).toBeGreaterThan(90);
});

test('frees the place of a request once, by its response or by a ping', () => {
  const window = new SendWindow();
  const size = window.room;
  const [answered, polling] = [window.enter(true), window.enter(true)];
  window.beginPing(0);
  window.enter(true);
  window.leave(answered, true);
  expect([window.room, window.unaccepted]).toEqual([size - 2, 2]);
  window.endPing(75, 0);
  window.leave(polling, true);
  expect([window.room, window.unaccepted]).toEqual([size - 1, 1]);
});
