import { setImmediate } from 'node:timers/promises';
import { describe, expect, test, vi } from 'vitest';
import { deathProofMs } from '../limits/limits.ts';
import { Interruptions } from './interruptions.ts';

describe('the count of the requests that a death has interrupted', () => {
  test('waits for the last attempt to end', async () => {
    const interruptions = new Interruptions();
    interruptions.begin();
    interruptions.begin();
    const count = interruptions.count();
    interruptions.end();
    await setImmediate();
    interruptions.countBroken();
    interruptions.end();
    expect(await count).toBe(1);
  });

  test('includes abandoned requests on both sides of the death, but none that the worker has survived', async () => {
    const interruptions = new Interruptions();
    const [survived, before, after] = [vi.fn(), vi.fn(), vi.fn()];
    interruptions.countAbandoned(survived, 0);
    interruptions.countAbandoned(before, 1);
    interruptions.markDead(deathProofMs + 1);
    interruptions.countAbandoned(after, 3 * deathProofMs);
    expect([survived, before, after].map(({ mock }) => mock.calls.length)).toEqual([0, 1, 1]);
    expect(await interruptions.count()).toBe(2);
  });
});
