import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { HomePageCheck, type HomePageResult } from './home-page-check.ts';

/** The new version gives the `results` in turn, and then repeats the last. */
async function judge(results: readonly HomePageResult[], visits = { requests: 0, clientErrors: 0 }) {
  const askedAts: number[] = [];
  let nowMs = 0;
  const check = new HomePageCheck('v2', {
    old: { name: 'v1', status: 200 },
    ask: async () => results[Math.min(askedAts.push(nowMs), results.length) - 1] ?? 'absent',
    sleep: async (ms) => (nowMs += ms),
  });
  check.verdictOf({ ...visits, errors: 0 });
  await nextTurn();
  return { kind: check.verdictOf({ ...visits, errors: 0 }).kind, askedAts };
}

test('a version fails after three errors, several seconds apart', async () => {
  expect(await judge([500])).toEqual({ kind: 'fail', askedAts: [0, 3_000, 6_000] });
  expect(await judge([502, 'absent', 502, 503])).toEqual({ kind: 'fail', askedAts: [0, 3_000, 6_000, 9_000] });
});

test.each<[HomePageResult[], number]>([
  [[200], 1],
  [[404], 1],
  [[500, 500, 302], 3],
  [[500, 'late'], 2],
  [['absent'], 20],
])('a version passes if it gives %j', async (results, requests) => {
  const { kind, askedAts } = await judge(results);
  expect([kind, askedAts.length]).toEqual(['pass', requests]);
});

test('a version that visitors have reached gets no request, unless all of them have got 4xx', async () => {
  expect(await judge([500], { requests: 2, clientErrors: 1 })).toEqual({ kind: 'pass', askedAts: [] });
  expect((await judge([500], { requests: 2, clientErrors: 2 })).kind).toBe('fail');
});
