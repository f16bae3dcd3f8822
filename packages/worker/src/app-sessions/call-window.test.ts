import { setImmediate as turn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { CallWindow } from './call-window.ts';

/** Makes five calls through a window of two, and ends one every 4 s. Returns how much of its 10 s each had left, and how many ran at once. */
async function runFive(succeeds: boolean) {
  let nowMs = 0;
  const window = new CallWindow(2, () => nowMs);
  const [leftMs, running]: [number[], (() => void)[]] = [[], []];
  const results = [0, 1, 2, 3, 4].map((at) =>
    window
      .run(10_000, (left) => {
        leftMs.push(left);
        return new Promise((resolve, reject) =>
          running.push(() => (succeeds ? resolve(at) : reject(new Error('late')))),
        );
      })
      .catch(() => null),
  );
  // The caller's own time does not count.
  nowMs += 60_000;
  await turn();
  let runningMax = 0;
  for (; running.length > 0; await turn()) {
    runningMax = Math.max(runningMax, running.length);
    nowMs += 4_000;
    running.shift()?.();
  }
  return { leftMs, runningMax, results: await Promise.all(results) };
}

test('starts waiting calls in their order, each with its whole time, while the primary replies', async () => {
  expect(await runFive(true)).toEqual({ leftMs: Array(5).fill(10_000), runningMax: 2, results: [0, 1, 2, 3, 4] });
});

test('lets waiting calls use up their time behind a primary that does not reply', async () => {
  expect((await runFive(false)).leftMs).toEqual([10_000, 10_000, 6_000, 2_000, -2_000]);
});
