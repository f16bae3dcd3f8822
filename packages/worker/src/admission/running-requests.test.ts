import type { RequestId } from '@limpet/core';
import { expect, test } from 'vitest';
import { RunningRequests } from './running-requests.ts';

const [first, second] = ['a', 'b'].map((digit) => digit.repeat(32) as RequestId) as [RequestId, RequestId];
const runOf = (request: RequestId) => ({ request, response: null, isLingering: false, at: 0 });

test('lists a handler that outlives its connection in a crash report, and does not wait for it at a stop', async () => {
  const running = new RunningRequests();
  const [one, other] = [running.begin(runOf(first)), running.begin(runOf(second))];
  running.linger(one);
  expect(running.list()).toEqual([first, second]);
  expect(running.size).toBe(1);
  running.end(other);
  expect(running.size).toBe(0);
  await running.idle(60_000);
  expect(running.list()).toEqual([first]);
  running.end(one);
  expect(running.list()).toEqual([]);
});

test('reports two attempts as overlapping while both are connected, and lists the request until both end', () => {
  const running = new RunningRequests();
  const [one, other] = [running.begin(runOf(first)), running.begin(runOf(first))];
  expect(running.overlaps(first)).toBe(true);
  running.linger(one);
  expect(running.overlaps(first)).toBe(false);
  running.end(one);
  expect(running.list()).toEqual([first]);
  running.end(other);
  expect(running.list()).toEqual([]);
});
