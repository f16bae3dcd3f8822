import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { SwapRemoveSet } from './collections.ts';

describe('SwapRemoveSet', () => {
  test('holds what was added and not removed, in any order of calls', async () => {
    await fc.assert(
      fc.property(fc.array(fc.nat({ max: 9 })), (moves) => {
        const all = Array.from({ length: 10 }, (_, name) => ({ name, at: 0 }));
        const crowd = new SwapRemoveSet<(typeof all)[number]>();
        const here = new Set<number>();
        for (const name of moves) {
          const one = all[name] as (typeof all)[number];
          if (here.delete(name)) expect(crowd.leave(one)).toBe(true);
          else {
            here.add(name);
            crowd.enter(one);
          }
          if (!here.has(name)) expect(crowd.leave(one)).toBe(false);
          expect(new Set([...crowd].map((each) => each.name))).toEqual(here);
          expect(crowd.size).toBe(here.size);
        }
      }),
    );
  });

  test('returns all members when it is emptied, and lets them be removed afterwards', () => {
    const crowd = new SwapRemoveSet<{ at: number }>();
    const [one, other] = [{ at: 0 }, { at: 0 }];
    crowd.enter(one);
    crowd.enter(other);
    expect(crowd.empty()).toEqual([one, other]);
    crowd.leave(one);
    expect(crowd.size).toBe(0);
  });
});
