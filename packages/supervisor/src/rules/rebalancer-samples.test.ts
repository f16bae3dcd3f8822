import {
  createRank,
  familyOf,
  formatSessionId,
  nodeIdAt,
  primaryOf,
  type SessionId,
  sipKey,
  type View,
} from '@limpet/core';
import { expect, test } from 'vitest';
import { deriveKeys } from '../settings/keys.ts';
import { Rebalancer } from './rebalancer.ts';

const keys = deriveKeys(['a secret that is long enough for this']);
const ring = [1, 2, 3].map(nodeIdAt);
const view: View = {
  term: 1,
  number: 1,
  ring,
  leaving: [],
  copies: 2,
  keyId: keys.keyId,
  hashVersion: 1,
  members: Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }])),
};
const rank = createRank(sipKey(keys.rankKey));
const ids: readonly SessionId[] = Array.from({ length: 60 }, (_, at) =>
  formatSessionId(
    { versionSlot: 0, placement: Uint8Array.of(at, 1, 2, 3, 4), random: new Uint8Array(16) },
    sipKey(keys.macKeys[0] ?? new Uint8Array(16)),
  ),
);
const usersOf = (node: string) => ids.filter((id) => primaryOf(rank, view, id) === node).map(familyOf);

/** n1 has the given load, and the others 0.1. Each sample is one second. */
function make(mayMove = true, leaving = '') {
  const used: Record<string, number> = { n1: 0, n2: 0, n3: 0 };
  const moved: string[] = [];
  let nowMs = 0;
  const rebalancer = new Rebalancer(keys.rankKey);
  rebalancer.recordUserLoad(
    'b1',
    usersOf('n1').map((family) => ({ family, load: 1 })),
  );
  const work = (cpu: number, seconds: number) => {
    for (let second = 0; second < seconds; second += 1) {
      nowMs += 1_000;
      for (const node of Object.keys(used)) used[node] = (used[node] ?? 0) + (node === 'n1' ? cpu : 0.1);
      const samples = ring.map((node) => ({
        node,
        version: 'v1',
        cpuSeconds: used[node],
        isStaying: node !== leaving,
      }));
      const moves = rebalancer.sample(samples, view, mayMove, nowMs)?.moves ?? [];
      moved.push(...moves.map(({ family, to }) => `${family} ${to}`));
    }
    return moved.splice(0);
  };
  return work;
}

test('moves users from a node that stays busy, not from one that was busy briefly, and then rests', () => {
  const work = make();
  expect(work(1, 8)).toEqual([]);
  expect(work(0.1, 8)).toEqual([]);
  const moved = work(1, 20);
  expect(moved.length).toBeGreaterThan(2);
  expect(moved.every((each) => /^\S{8} n[23]$/.test(each))).toBe(true);
  // Moved users still appear in reports for a moment, and must not be moved again.
  const next = work(1, 15).map((each) => each.slice(0, 8));
  expect(next.length).toBeGreaterThan(0);
  expect(next.filter((family) => moved.some((each) => each.startsWith(family)))).toEqual([]);
});

test("keeps a node's state between the calm and the busy threshold", () => {
  const [calm, busy] = [make(), make()];
  expect([calm(0.7, 30), busy(0.7, 10), busy(1, 3), busy(0.7, 20)]).toEqual([[], [], [], []]);
  expect(calm(1, 5)).toEqual([]);
  expect(busy(1, 5).length).toBeGreaterThan(0);
});

test('moves no users to a node that is leaving', () => {
  const moved = make(true, 'n3')(1, 20);
  expect(moved.length).toBeGreaterThan(0);
  expect(moved.filter((each) => !each.endsWith(' n2'))).toEqual([]);
});

test('moves nobody while moves are not allowed', () => {
  expect(make(false)(1, 60)).toEqual([]);
});
