import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, expect, test, vi } from 'vitest';
import { BatchQueue } from '../compression/batch-queue.ts';
import { Arrivals, arrivals, holdMsMax, savedForMs } from './arrivals.ts';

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

test('downloads wait for a crowd, but have most of the turns if connections keep arriving', async () => {
  const own = new Arrivals();
  let nowMs = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => nowMs);
  /** A connection arrives in each turn. */
  async function findFreeShare(forMs: number): Promise<number> {
    const turns: boolean[] = [];
    for (const endMs = nowMs + forMs; nowMs < endMs; nowMs += 1) {
      own.record();
      turns.push(own.passed === null);
      await nextTurn();
    }
    return turns.filter(Boolean).length / turns.length;
  }
  expect(await findFreeShare(3_000)).toBe(0);
  await findFreeShare(1_000);
  expect(await findFreeShare(2_000)).toBeCloseTo(0.9, 1);
  await own.passed;
  nowMs += savedForMs + 1_000;
  expect(await findFreeShare(3_000)).toBe(0);
  await own.passed;
});
