import { expect, test } from 'vitest';
import { SendWindow } from './send-window.ts';

/** Fills the window, and pings a worker that needs `tookMs` to read so many requests. Returns the size after ten rounds. */
function settle(tookMs: (requests: number) => number, isOverloaded = true, window = new SendWindow()): number {
  for (let round = 0, nowMs = 0; round < 10; round++) {
    const requests = window.room;
    while (window.room > 0) window.enter(false);
    window.beginPing(nowMs);
    nowMs += tookMs(requests);
    window.endPing(nowMs, isOverloaded);
  }
  return window.room;
}

test('holds in an overload what the worker reads in a second', () => {
  expect([1, 20, 800].map((pageMs) => settle((requests) => requests * pageMs))).toEqual([256, 50, 2]);
});

test('stays wide outside an overload, however long the turns are', () => {
  const window = new SendWindow();
  expect(settle(() => 5_000, true, window)).toBe(2);
  expect(settle(() => 5_000, false, window)).toBe(256);
});

test('stays wide in an overload if a background job takes 300 ms of each turn', () => {
  expect(settle((requests) => 3 * 300 + requests / 10)).toBe(256);
});

test('frees the place of a request once, by its response or by a ping', () => {
  const window = new SendWindow();
  const size = window.room;
  const [answered, polling] = [window.enter(true), window.enter(true)];
  window.beginPing(0);
  window.enter(true);
  window.leave(answered, true);
  expect([window.room, window.unaccepted]).toEqual([size - 2, 2]);
  window.endPing(75, false);
  window.leave(polling, true);
  expect([window.room, window.unaccepted]).toEqual([size - 1, 1]);
});
