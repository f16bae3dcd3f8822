import { expect, test } from 'vitest';
import { SendRate } from './send-rate.ts';

/** The rate after one ping that has ended at 0, and during which so many earlier requests have ended. */
function afterPing(tookMs: number, requests: number, isOverloaded = true): SendRate {
  const rate = new SendRate();
  for (let count = 0; count < requests; count += 1) rate.countEnded(true);
  rate.endPing(tookMs, isOverloaded, 0);
  return rate;
}

/** The requests that a queue without end sends in each of so many seconds. `pingMs`: how long its pings take. */
function sendFor(seconds: number, rate: SendRate, pingMs: number): readonly number[] {
  const sent = Array.from({ length: seconds }, () => 0);
  for (let nowMs = 0; nowMs < seconds * 1_000; nowMs += 20) {
    const second = Math.floor(nowMs / 1_000);
    for (; rate.allows(nowMs); rate.countSent()) sent[second] = (sent[second] ?? 0) + 1;
    if ((nowMs + 20) % pingMs === 0) rate.endPing(pingMs, true, nowMs + 20);
  }
  return sent;
}

test('sends about as many as a worker that is behind has finished, and more while it keeps up', () => {
  const sent = sendFor(4, afterPing(1_000, 500), 20);
  expect(sent[0]).toBeGreaterThan(480);
  expect(sent[0]).toBeLessThan(520);
  expect(sent[3]).toBeGreaterThan(1_000);
});

test('sends less while the worker stays behind, down to half of what it had finished', () => {
  const sent = sendFor(10, afterPing(1_000, 500), 500);
  expect(sent[1]).toBeLessThan(360);
  expect(sent[9]).toBeCloseTo(250, -1);
});

test('takes the first limit from all requests that have ended, if enough of them had been read before', () => {
  const limitAfter = (readBefore: number): number | undefined => {
    const rate = new SendRate();
    for (let count = 0; count < 500; count += 1) rate.countEnded(count < readBefore);
    rate.endPing(1_000, true, 0);
    return rate.isLimited ? sendFor(1, rate, 2_000)[0] : undefined;
  };
  expect(limitAfter(100)).toBeCloseTo(440, -1);
  expect(limitAfter(10)).toBeUndefined();
});

test('limits only during an overload', () => {
  expect(afterPing(1_000, 500, false).isLimited).toBe(false);
  const rate = afterPing(1_000, 500);
  rate.endPing(1, false, 20);
  expect(rate.isLimited).toBe(false);
});

test('sets no limit for a few slow responses, or for many quick ones', () => {
  expect([afterPing(2_000, 20).isLimited, afterPing(100, 3_000).isLimited]).toEqual([false, false]);
});
