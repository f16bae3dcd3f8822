import { catchUpMs, defaultPlacementRules, nodeIdAt, type View } from '@limpet/core';
import { expect, test } from 'vitest';
import { lookupsPerTurn, lookupsPerTurnMin, turnMs } from './background-limits.ts';
import { Housekeeping, type HousekeepingOptions, yieldFrom, yieldMsMax } from './housekeeping.ts';

/** Each number has another member. */
const viewOf = (number: number, homing = defaultPlacementRules): View =>
  ({
    term: 1,
    number,
    homing,
    copies: 2,
    ring: ['n1'],
    leaving: [],
    members: { n1: { id: 'n1', incarnation: number } },
  }) as unknown as View;
const tableSize = 10;

/** An index of so many entries, none of which needs work. To look at one takes `lookMs`. */
function housekeepingOf(size: number, lookMs: number) {
  const state = { nowMs: 0, looks: 0, waitMs: 0 };
  /** How often each entry was looked at. */
  const seen = new Array<number>(size).fill(0);
  const due = new Set<number>();
  const log = {
    size,
    own: { sessions: 0 },
    agenda: { findDue: () => [...due] },
    room: { usage: { bytes: 0, liveBytes: 0, limitBytes: 1e9 } },
    visit(table: number, visit: (key: number) => void) {
      for (let at = 0; at < tableSize; at += 1) visit(table * tableSize + at);
      return (table + 1) % (size / tableSize);
    },
    findByKey(key: number) {
      seen[key] = (seen[key] ?? 0) + 1;
      due.delete(key);
      state.looks += 1;
      state.nowMs += lookMs;
      return null;
    },
  };
  const housekeeping = new Housekeeping({
    log,
    now: () => state.nowMs,
    waitMs: () => state.waitMs,
  } as unknown as HousekeepingOptions);
  /** `looks`: the entries that the turn has looked at. */
  const turn = (view: View, afterMs: number) => {
    state.nowMs += afterMs;
    state.looks = 0;
    const isBusy = housekeeping.step(view, true);
    return { looks: state.looks, isBusy };
  };
  return { housekeeping, turn, seen, due, state, usage: log.room.usage };
}

test('leaves a large index alone after a view change while requests wait, for a limited time', () => {
  const [death, { turn, state }] = [viewOf(1), housekeepingOf(yieldFrom, 0)];
  const looksAt = (waitMs: number, afterMs: number): number => {
    state.waitMs = waitMs;
    return turn(death, afterMs).looks;
  };
  expect([looksAt(9, 0), looksAt(0, 50), looksAt(9, 50)]).toEqual([0, lookupsPerTurn, 0]);
  expect(looksAt(9, yieldMsMax)).toBe(lookupsPerTurn);
});

test('leaves a large index alone right after a death, before any request has waited', () => {
  const { turn } = housekeepingOf(yieldFrom, 0);
  const death = viewOf(2);
  turn({ ...viewOf(1), ring: [nodeIdAt(9)] }, 0);
  expect([turn(death, 0).looks, turn(death, catchUpMs).looks]).toEqual([0, lookupsPerTurn]);
});

test('sweeps while requests wait if the index is small, or room is short', () => {
  const [small, full] = [housekeepingOf(yieldFrom - tableSize, 0), housekeepingOf(yieldFrom, 0)];
  full.usage.bytes = full.usage.liveBytes = full.usage.limitBytes;
  for (const { turn, state } of [small, full]) {
    state.waitMs = 9;
    expect(turn(viewOf(1), 0).looks).toBe(lookupsPerTurn);
  }
});

test('does not rest longer for views that move single users', () => {
  const { turn, state } = housekeepingOf(yieldFrom, 0);
  state.waitMs = 9;
  turn(viewOf(1), 0);
  expect(turn({ ...viewOf(1), number: 2 }, yieldMsMax).looks).toBe(lookupsPerTurn);
});

test('rests between the groups of a deploy, unless the deploy stands still', () => {
  const { turn } = housekeepingOf(yieldFrom, 0);
  const view = viewOf(1, { ...defaultPlacementRules, shift: { from: 0, to: 1, below: 1 } });
  expect([turn(view, 0).looks, turn(view, yieldMsMax).looks]).toEqual([0, lookupsPerTurn]);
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
  const { housekeeping, turn, due } = housekeepingOf(1_000, 0.5);
  for (let left = 1_000; left > 0; left -= lookupsPerTurnMin) expect(turn(view, 4).looks).toBe(lookupsPerTurnMin);
  turn(view, 4);
  expect(housekeeping.done).toBe(view);
  expect(turn(view, 60_000)).toEqual({ looks: 0, isBusy: false });
  for (let key = 0; key < lookupsPerTurn; key += 1) due.add(key);
  const turns = [turn(view, 1_000)];
  while (turns.at(-1)?.isBusy) turns.push(turn(view, 4));
  expect(turns.map(({ looks }) => looks)).toEqual(
    new Array(lookupsPerTurn / lookupsPerTurnMin).fill(lookupsPerTurnMin),
  );
});
