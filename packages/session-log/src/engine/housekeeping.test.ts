import type { NodeId, View } from '@limpet/core';
import { expect, test } from 'vitest';
import { lookupsPerTurn, lookupsPerTurnMin, turnMs } from './background-limits.ts';
import { Housekeeping, type HousekeepingOptions } from './housekeeping.ts';

const viewOf = (number: number) => ({ term: 1, number, copies: 2, leaving: [] as NodeId[] }) as unknown as View;
const tableSize = 10;

/** An index of so many entries, none of which needs work. To look at one takes `lookMs`. */
function housekeepingOf(size: number, lookMs: number) {
  const state = { nowMs: 0, looks: 0 };
  /** How often each entry was looked at. */
  const seen = new Array<number>(size).fill(0);
  const log = {
    size,
    own: { sessions: 0 },
    visit(table: number, visit: (key: number) => void) {
      for (let at = 0; at < tableSize; at += 1) visit(table * tableSize + at);
      return (table + 1) % (size / tableSize);
    },
    findByKey(key: number) {
      seen[key] = (seen[key] ?? 0) + 1;
      state.looks += 1;
      state.nowMs += lookMs;
      return null;
    },
  };
  const housekeeping = new Housekeeping({ log, now: () => state.nowMs } as unknown as HousekeepingOptions);
  /** `looks`: the entries that the turn has looked at. */
  const turn = (view: View, afterMs: number) => {
    state.nowMs += afterMs;
    state.looks = 0;
    const isBusy = housekeeping.step(view, true);
    return { looks: state.looks, isBusy };
  };
  return { housekeeping, turn, seen };
}

test('counts a small index at once after a view change, and a large one at the idle pace for a second', () => {
  const [death, join] = [viewOf(1), viewOf(2)];
  expect(housekeepingOf(1_000, 0).turn(death, 0)).toEqual({ looks: lookupsPerTurn, isBusy: true });
  const { turn } = housekeepingOf(20_000, 0);
  const turns = [turn(death, 0), turn(join, 600), turn(join, 999), turn(join, 1)];
  expect(turns.map(({ isBusy }) => isBusy)).toEqual([false, false, false, true]);
});

test('reaches every entry at the usual pace while views change twice a second', () => {
  const { turn, seen } = housekeepingOf(20_000, 0);
  for (let number = 1; number <= seen.length / lookupsPerTurn / 10; number += 1) {
    const view = viewOf(number);
    for (let ms = 0; ms < 500; ms += turnMs) turn(view, turnMs);
  }
  expect(new Set(seen)).toEqual(new Set([1]));
});

test('takes over in a view that comes in the middle of a round once every entry was checked again', () => {
  const { housekeeping, turn, seen } = housekeepingOf(1_000, 0);
  const view = viewOf(2);
  turn(viewOf(1), 0);
  seen.fill(0);
  while (housekeeping.takenOver !== view) turn(view, 4);
  expect(new Set(seen)).toEqual(new Set([1]));
});

test('cuts slow turns short, and keeps the pace of expiry with extra turns', () => {
  const view = viewOf(1);
  const { housekeeping, turn } = housekeepingOf(1_000, 0.5);
  for (let left = 1_000; left > 0; left -= lookupsPerTurnMin) expect(turn(view, 4).looks).toBe(lookupsPerTurnMin);
  turn(view, 4);
  expect(housekeeping.done).toBe(view);
  const turns = [turn(view, 1_000)];
  while (turns.at(-1)?.isBusy) turns.push(turn(view, 4));
  expect(turns.map(({ looks }) => looks)).toEqual(
    new Array(lookupsPerTurn / lookupsPerTurnMin).fill(lookupsPerTurnMin),
  );
});
