import { describe, expect, test } from 'vitest';
import { type NodeId, nodeIdAt } from '../base/ids.ts';
import { sipKey } from '../base/siphash.ts';
import { assign, primaryOf, primaryTestFor } from './placement-ring.ts';
import { createFirstRankTest, createRank } from './rank.ts';
import { formatSessionId } from './session-id.ts';
import type { View } from './view.ts';
import { defaultPlacementRules, shiftBuckets } from './view.ts';

const key = sipKey(new Uint8Array(16).fill(7));
const rank = createRank(key);
const nodes = (...places: readonly number[]) => places.map(nodeIdAt);
const ids = Array.from({ length: 300 }, (_, n) =>
  formatSessionId({ versionSlot: 0, placement: Uint8Array.of(0, 0, 0, n >>> 8, n), random: new Uint8Array(16) }, key),
);

function view(ring: readonly NodeId[], copies = 2): View {
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  return { term: 1, number: 1, ring, leaving: [], members, copies, keyId: 1, hashVersion: 1 };
}

describe('assignment', () => {
  test('takes the best `copies` members of the ring, the primary first', () => {
    for (const copies of [1, 2, 3]) {
      const stable = view(nodes(1, 2, 3, 4), copies);
      for (const id of ids) {
        const { primary, buddies } = assign(rank, stable, id);
        expect([primary, ...buddies]).toEqual(rank(id, stable.ring).slice(0, copies));
      }
    }
  });

  test('lets a node draw only placements whose sessions live there, with one or two versions', () => {
    const plain = view(nodes(1, 2, 3, 4));
    const versionSlots = Object.values(plain.members).map((member) => ({
      ...member,
      arm: member.id === 'n1' ? 0 : 1,
    }));
    const members = Object.fromEntries(versionSlots.map((member) => [member.id, member]));
    const weights = { n2: 3 };
    // From the version of most to that of n1, which takes a quarter of its sessions.
    const homing = { ...defaultPlacementRules, main: 1, weights, shift: { from: 1, to: 0, below: shiftBuckets / 4 } };
    for (const each of [plain, { ...plain, members, homing }]) {
      for (const node of each.ring) {
        const isHome = primaryTestFor(createFirstRankTest(key), each, node);
        const versionSlot = each.members[node]?.arm ?? 0;
        let found = 0;
        for (let n = 0; n < 400; n++) {
          const placement = Uint8Array.of((n * 37) & 255, n, 0, n >>> 8, n);
          const id = formatSessionId({ versionSlot, placement, random: new Uint8Array(16) }, key);
          const isHere = primaryOf(rank, each, id) === node;
          expect(isHome?.(placement)).toBe(isHere);
          if (isHere) found++;
        }
        expect(found).toBeGreaterThan(0);
      }
    }
    expect(primaryTestFor(createFirstRankTest(key), plain, nodeIdAt(9))).toBeNull();
  });

  test('makes the buddy the primary when the primary dies', () => {
    const ring = nodes(1, 2, 3, 4);
    for (const id of ids) {
      const before = assign(rank, view(ring), id);
      const after = assign(rank, view(ring.filter((node) => node !== before.primary)), id);
      expect(after.primary).toBe(before.buddies[0]);
    }
  });

  test('takes all members if there are fewer than copies, and none from an empty ring', () => {
    for (const id of ids.slice(0, 5)) {
      expect(assign(rank, view(nodes(3), 3), id)).toEqual({ primary: 'n3', buddies: [] });
      expect(assign(rank, view([]), id)).toEqual({ primary: null, buddies: [] });
    }
  });
});
