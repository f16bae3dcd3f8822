import { afterEach, describe, expect, test, vi } from 'vitest';
import { activeFromBatches, every, Pace, quietTurnMs, quietTurnMsMin } from './pace.ts';

const ends: (() => void)[] = [];
afterEach(() => {
  for (const end of ends.splice(0)) end();
});

test('runs tasks of the same interval in one turn, and one of twice the interval in every second turn', async () => {
  const turns: string[] = [];
  ends.push(every(50, () => turns.push('a')));
  ends.push(every(100, () => turns.push('b')));
  ends.push(every(50, () => turns.push('c')));
  await vi.waitFor(() => expect(turns.filter((one) => one === 'b').length).toBeGreaterThan(3), 10_000);
  // However late the loop is, and whichever turn was the first.
  expect(turns.join('')).toMatch(/^(?:ac)?(?:abcac)+(?:abc)?$/);
});

test('stops only the task whose result is called', async () => {
  let [ended, others] = [0, 0];
  const end = every(50, () => {
    ended += 1;
    end();
  });
  ends.push(every(50, () => (others += 1)));
  await vi.waitFor(() => expect(others).toBeGreaterThan(2), 10_000);
  expect(ended).toBe(1);
});

test('uses a timer of its own for an interval below a turn', () => {
  vi.useFakeTimers();
  let calls = 0;
  const end = every(5, () => (calls += 1));
  vi.advanceTimersByTime(40);
  end();
  vi.useRealTimers();
  expect(calls).toBe(8);
});

test('runs the other tasks when one throws, and leaves its error uncaught', async () => {
  const uncaught: unknown[] = [];
  const listeners = process.listeners('uncaughtException');
  process.removeAllListeners('uncaughtException');
  process.on('uncaughtException', (error) => uncaught.push(error));
  let others = 0;
  const failure = new Error('this act fails');
  ends.push(
    every(50, () => {
      throw failure;
    }),
  );
  ends.push(every(50, () => (others += 1)));
  try {
    await vi.waitFor(() => expect([others > 2, uncaught.length > 2]).toEqual([true, true]), 10_000);
  } finally {
    for (const end of ends.splice(0)) end();
    // The last error is thrown in the next turn of the loop.
    await new Promise((resolve) => setTimeout(resolve, 0));
    await new Promise(setImmediate);
    process.removeAllListeners('uncaughtException');
    for (const listener of listeners) process.on('uncaughtException', listener);
  }
  expect(new Set(uncaught)).toEqual(new Set([failure]));
});

test('reports a wait while its turns come late, and none in a quiet cluster', async () => {
  const pace = new Pace();
  let turns = 0;
  const block = (): void => {
    turns += 1;
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 90);
  };
  ends.push(pace.every(50, block));
  expect(pace.waitMs).toBe(0);
  await vi.waitFor(() => expect(turns).toBeGreaterThan(4), 10_000);
  expect(pace.waitMs).toBeGreaterThan(20);
  pace.setQuiet(true);
  expect(pace.waitMs).toBe(0);
});

describe('a quiet pace', () => {
  afterEach(() => void vi.useRealTimers());

  /** A quiet pace, and the intervals of the tasks that have run since it became so. */
  function startIdle(): readonly [Pace, number[]] {
    vi.useFakeTimers();
    const [pace, runs] = [new Pace(), [] as number[]];
    for (const ms of [5, 100, 1_000]) pace.every(ms, () => runs.push(ms));
    pace.setQuiet(true);
    return [pace, runs];
  }

  test('runs each task once at its beginning, and then once in each quiet turn', () => {
    const [, runs] = startIdle();
    vi.advanceTimersByTime(quietTurnMs - 1);
    expect(runs.splice(0)).toEqual([5, 100, 1_000]);
    vi.advanceTimersByTime(1);
    expect([runs, vi.getTimerCount()]).toEqual([[5, 100, 1_000], 1]);
  });

  test('wakes without running a task at once, and runs all in the first turn', () => {
    const [pace, runs] = startIdle();
    runs.length = 0;
    pace.markActive();
    expect([pace.isQuiet, runs]).toEqual([false, []]);
    vi.advanceTimersByTime(50);
    expect(new Set(runs)).toEqual(new Set([5, 100, 1_000]));
  });

  test('takes no turn for a little work, and one for enough, but not right after the last', () => {
    const [pace, runs] = startIdle();
    runs.length = 0;
    pace.addWork(0.5);
    vi.advanceTimersByTime(quietTurnMsMin);
    expect(runs).toEqual([]);
    pace.addWork(0.5);
    vi.advanceTimersByTime(1);
    expect(runs.splice(0)).toEqual([5, 100, 1_000]);
    pace.addWork(activeFromBatches - 1);
    vi.advanceTimersByTime(quietTurnMsMin - 2);
    expect(runs).toEqual([]);
    vi.advanceTimersByTime(2);
    expect([runs, pace.isQuiet]).toEqual([[5, 100, 1_000], true]);
  });

  test('takes a turn each second while turns are requested, and stays quiet', () => {
    const [pace, runs] = startIdle();
    runs.length = 0;
    for (let ms = 0; ms < 3 * quietTurnMsMin; ms += 10) {
      pace.requestTurn();
      vi.advanceTimersByTime(10);
    }
    expect([runs.filter((ms) => ms === 1_000).length, pace.isQuiet]).toEqual([3, true]);
  });

  test('wakes when much work gathers between two turns, and is active only while that lasts', () => {
    const [pace] = startIdle();
    pace.addWork(activeFromBatches);
    expect([pace.isQuiet, pace.consumeActivity()]).toEqual([false, true]);
    const isActiveAt = (perSecond: number): boolean => {
      vi.advanceTimersByTime(quietTurnMsMin);
      for (let ms = 0; ms < 3_000; ms += 10) {
        pace.addWork(perSecond / 100);
        vi.advanceTimersByTime(10);
      }
      return pace.consumeActivity();
    };
    expect([isActiveAt(1.2 * activeFromBatches), isActiveAt(0.8 * activeFromBatches)]).toEqual([true, false]);
  });

  test('does not begin while there is activity that has not been reported', () => {
    const [pace] = startIdle();
    pace.markActive();
    pace.setQuiet(true);
    expect([pace.isQuiet, pace.consumeActivity()]).toEqual([false, true]);
    pace.setQuiet(true);
    expect(pace.isQuiet).toBe(true);
  });
});
