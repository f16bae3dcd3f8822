import type { NodeId, View } from '@limpet/core';
import { expect, test } from 'vitest';
import { looksPerTurn, looksPerTurnMin } from './background-limits.ts';
import { Housekeeping, type HousekeepingOptions } from './housekeeping.ts';

const viewOf = (number: number) => ({ term: 1, number, copies: 2, leaving: [] as NodeId[] }) as unknown as View;

/** An index of so many entries, none of which needs work. To look at one takes `lookMs`. */
function housekeepingOf(size: number, lookMs: number) {
  const state = { nowMs: 0, looks: 0 };
  const log = {
    size,
    own: { sessions: 0 },
    visit(_table: number, visit: (key: Uint8Array) => void) {
      for (let at = 0; at < size; at += 1) visit(new Uint8Array(0));
      return 0;
    },
    findByKey() {
      state.looks += 1;
      state.nowMs += lookMs;
      return null;
    },
  };
  const housekeeping = new Housekeeping({ log, now: () => state.nowMs } as unknown as HousekeepingOptions);
  /** Returns the number of entries that the turn has looked at. */
  const turn = (view: View, afterMs: number): number => {
    state.nowMs += afterMs;
    state.looks = 0;
    housekeeping.step(view, true);
    return state.looks;
  };
  return { housekeeping, turn };
}

test('a small index is counted at once after a view change, a large one after a second', () => {
  const [death, join] = [viewOf(1), viewOf(2)];
  expect(housekeepingOf(1_000, 0).turn(death, 0)).toBe(looksPerTurn);
  const { turn } = housekeepingOf(20_000, 0);
  expect([turn(death, 0), turn(join, 600), turn(join, 999), turn(join, 1)]).toEqual([0, 0, 0, looksPerTurn]);
});

test('slow turns are cut short until the takeover is done, and then expiry has its full pace', () => {
  const view = viewOf(1);
  const { housekeeping, turn } = housekeepingOf(1_000, 0.5);
  for (let left = 1_000; left > 0; left -= looksPerTurnMin) expect(turn(view, 4)).toBe(looksPerTurnMin);
  turn(view, 4);
  expect(housekeeping.done).toBe(view);
  expect(turn(view, 1_000)).toBe(looksPerTurn);
});
