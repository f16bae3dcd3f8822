import { expect, test } from 'vitest';
import { SendWindow } from './send-window.ts';

/** Fills the window, and pings a worker that needs `tookMs` to read so many requests. Returns the size after ten rounds. */
function settle(tookMs: (requests: number) => number, window = new SendWindow()): number {
  for (let round = 0, nowMs = 0; round < 10; round++) {
    const requests = window.room;
    while (window.room > 0) window.enter(false);
    window.beginPing(nowMs);
    nowMs += tookMs(requests);
    window.endPing(nowMs);
  }
  return window.room;
}

test('holds what the worker reads in 75 ms, and up to 64 requests what it reads in 400 ms', () => {
  expect([1, 2, 20, 500].map((pageMs) => settle((requests) => requests * pageMs))).toEqual([75, 64, 20, 2]);
});

test('grows again as soon as the worker is quick', () => {
  const window = new SendWindow();
  expect(settle(() => 5_000, window)).toBe(2);
  expect(settle(() => 1, window)).toBe(256);
});

test('stays wide if a background job makes each turn long', () => {
  expect(settle((requests) => 300 + requests / 10)).toBe(64);
});

test('frees the place of a request once, by its response or by a ping', () => {
  const window = new SendWindow();
  const size = window.room;
  const [answered, polling] = [window.enter(true), window.enter(true)];
  window.beginPing(0);
  window.enter(true);
  window.leave(answered, true);
  expect([window.room, window.unaccepted]).toEqual([size - 2, 2]);
  window.endPing(75);
  window.leave(polling, true);
  expect([window.room, window.unaccepted]).toEqual([size - 1, 1]);
});
