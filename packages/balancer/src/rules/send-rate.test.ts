import { expect, test } from 'vitest';
import { SendRate } from './send-rate.ts';

/** A ping that ends at `atMs`, and the requests that were responded to meanwhile. */
type Ping = readonly [atMs: number, tookMs: number, requests: number];

/** `givenUp`: the clients that give up during each ping. */
function afterPings(pings: readonly Ping[], givenUp = 100): SendRate {
  const rate = new SendRate();
  for (const [atMs, tookMs, requests] of pings) {
    for (let count = 0; count < requests; count += 1) {
      rate.countEnded();
      rate.countResponse();
    }
    for (let count = 0; count < givenUp; count += 1) rate.countGivenUp();
    rate.endPing(tookMs, atMs);
  }
  return rate;
}

/** The requests that a queue without end sends in one second. */
function sendForSecond(rate: SendRate, fromMs: number): number {
  let sent = 0;
  for (let nowMs = fromMs; nowMs < fromMs + 1_000; nowMs += 20) for (; rate.allows(nowMs); sent += 1) rate.countSent();
  return sent;
}

test('sends as many requests as a worker that is behind has responded to, then more, and then all', () => {
  const rate = afterPings([
    [-2_000, 400, 200],
    [0, 1_000, 500],
  ]);
  const sent = [0, 1_000, 2_000, 3_000, 4_000].map((fromMs) => sendForSecond(rate, fromMs));
  expect(sent[0]).toBeGreaterThan(480);
  expect(sent[0]).toBeLessThan(520);
  expect(sent[4]).toBeGreaterThan(1_000);
  expect([rate.allows(6_000), rate.isLimited]).toEqual([true, false]);
});

test('sends at least the usual number of requests if a job has delayed the ping', () => {
  const rate = afterPings([
    [-4_000, 1_000, 100],
    [-1_000, 5, 1_500],
    [0, 1_000, 100],
  ]);
  expect(sendForSecond(rate, 0)).toBeGreaterThan(380);
});

test('sets no limit for a crowd in which hardly anybody gives up', () => {
  const pings: readonly Ping[] = [
    [-2_000, 400, 200],
    [0, 1_000, 500],
  ];
  expect([0, 25, 26].map((givenUp) => afterPings(pings, givenUp).isLimited)).toEqual([false, false, true]);
});

test.each<[string, readonly Ping[]]>([
  [
    'few slow responses',
    [
      [0, 2_000, 20],
      [3_000, 2_000, 20],
    ],
  ],
  [
    'broadcasts to many long polls',
    [
      [0, 300, 3_000],
      [1_000, 300, 3_000],
    ],
  ],
  [
    'a long job once a minute',
    [
      [0, 5_000, 100],
      [60_000, 5_000, 100],
    ],
  ],
])('sets no limit for %s', (_, pings) => {
  expect(afterPings(pings).isLimited).toBe(false);
});
