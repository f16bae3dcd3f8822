import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { BatchQueue } from '../compression/batch-queue.ts';
import { Arrivals, arrivals, holdMsMax } from './arrivals.ts';

afterEach(() => vi.restoreAllMocks());

/** A connection arrives in each turn, and each turn takes `turnMs`. Returns how many had arrived when a waiting batch was sent. */
async function countArrivalsBeforeBatch(count: number, turnMs: number): Promise<number> {
  let arrived = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => arrived * turnMs);
  const sent = new Promise<number>((resolve) => new BatchQueue().add(() => resolve(arrived)));
  while (arrived < count) {
    arrived += 1;
    arrivals.record();
    await nextTurn();
  }
  await arrivals.passed;
  return await sent;
}

test('a download waits until the connections in the backlog have been accepted', async () => {
  expect(await countArrivalsBeforeBatch(100, 0)).toBe(100);
  expect(arrivals.passed).toBeNull();
});

test('a download goes on although connections keep arriving', async () => {
  expect(await countArrivalsBeforeBatch(100, 1)).toBeLessThanOrEqual(holdMsMax + 2);
});

test('downloads have most of the turns while connections keep arriving', async () => {
  const own = new Arrivals();
  let [turns, free] = [0, 0];
  vi.spyOn(performance, 'now').mockImplementation(() => turns);
  for (; turns < 800; turns += 1) {
    own.record();
    if (own.passed === null) free += 1;
    await nextTurn();
  }
  await own.passed;
  expect(free / turns).toBeCloseTo(0.75, 1);
});
