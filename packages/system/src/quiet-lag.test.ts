import { setImmediate as nextIteration } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { Pace } from './pace.ts';
import { watchQuietLag } from './quiet-lag.ts';

function startIdle() {
  const [pace, clock] = [new Pace(), { busyMs: 0 }];
  onTestFinished(watchQuietLag(pace, () => clock.busyMs));
  pace.setQuiet(true);
  const work = async (ms: number): Promise<void> => {
    clock.busyMs += ms;
    await nextIteration();
  };
  return { pace, clock, work };
}

test('reports the longest iteration of a quiet process, and not the sum of all', async () => {
  const { pace, work } = startIdle();
  for (const ms of [300, 1_200, 300, 300]) await work(ms);
  expect(pace.consumeLagMs()).toBe(1_200);
  await work(5);
  expect(pace.consumeLagMs()).toBe(5);
});

test('reports the block after which the process wakes, and leaves later ones to its turns', async () => {
  const { pace, clock, work } = startIdle();
  clock.busyMs += 700;
  pace.markActive();
  await work(2_000);
  expect(pace.consumeLagMs()).toBe(700);
});
