import { describe, expect, test } from 'vitest';
import { decideRestart, startsMax, startsWithinMs } from './back-off.ts';

const never = (starts: number, sinceFirstStartMs: number) =>
  decideRestart({ everReady: false, starts, sinceFirstStartMs, shortLives: starts });
const served = (shortLives: number) =>
  decideRestart({ everReady: true, starts: 100, sinceFirstStartMs: 1e9, shortLives });

describe('back-off', () => {
  test('restarts a process at once after a long uptime', () => {
    expect(served(0)).toEqual({ kind: 'start', delayMs: 0 });
  });

  test('waits longer after each short uptime, and never gives up a process that has served', () => {
    const delays = [1, 2, 3, 4, 5, 6, 7, 50].map((lives) => {
      const decision = served(lives);
      return decision.kind === 'start' ? decision.delayMs : -1;
    });
    expect(delays).toEqual([0, 250, 500, 1_000, 2_000, 4_000, 5_000, 5_000]);
  });

  test('gives up after five starts that never became ready', () => {
    expect(never(1, 100)).toEqual({ kind: 'start', delayMs: 250 });
    expect(never(startsMax - 1, 5_000)).toEqual({ kind: 'start', delayMs: 2_000 });
    expect(never(startsMax, 6_000)).toEqual({ kind: 'giveUp' });
  });

  test('gives up after half a minute, even before the fifth start', () => {
    expect(never(2, startsWithinMs)).toEqual({ kind: 'giveUp' });
  });
});
