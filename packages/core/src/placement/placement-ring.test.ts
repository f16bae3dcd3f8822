import { describe, expect, test } from 'vitest';
import { type NodeId, nodeIdAt } from '../base/ids.ts';
import { sipKey } from '../base/siphash.ts';
import { isOpenIn, placementRingOf, rankIn } from './placement-ring.ts';
import { createRank } from './rank.ts';
import { formatSessionId, shiftBucketOf, versionSlotOf } from './session-id.ts';
import type { View } from './view.ts';
import { defaultPlacementRules, familyOf, type PlacementRules, type SessionPin, shiftBuckets } from './view.ts';

const key = sipKey(new Uint8Array(16).fill(7));
const rank = createRank(key);
const nodes = (...places: readonly number[]) => places.map(nodeIdAt);
const idsOf = (versionSlot: number) =>
  Array.from({ length: 200 }, (_, n) =>
    formatSessionId(
      { versionSlot, placement: Uint8Array.of(n * 7, n, 3, n >>> 4, n * 31), random: new Uint8Array(16) },
      key,
    ),
  );

/** n1 to n3 have version slot 0, n4 and n5 version slot 1. */
const versionSlotOfNode = { n1: 0, n2: 0, n3: 0, n4: 1, n5: 1 } as Readonly<Record<string, number>>;
function layoutOf(homing: Partial<PlacementRules>, ring = nodes(1, 2, 3, 4, 5)) {
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1, arm: versionSlotOfNode[id] ?? 0 }]));
  const view: View = {
    ...{ term: 1, number: 1, ring, leaving: [], members, copies: 2, keyId: 1, hashVersion: 1 },
    homing: { ...defaultPlacementRules, ...homing },
  };
  return placementRingOf(view);
}
const pin = (id: ReturnType<typeof formatSessionId>, versionSlot: number, node: NodeId | null): SessionPin => ({
  ...{ family: familyOf(id), arm: versionSlot, node, since: 0 },
});

describe('placement with versions', () => {
  test('keeps the primaries and buddies of a version on its own members while it has enough', () => {
    const placementRing = layoutOf({});
    for (const id of idsOf(0)) expect(rankIn(placementRing, rank, id, 2)).toEqual(rank(id, nodes(1, 2, 3)).slice(0, 2));
    for (const id of idsOf(1)) expect(rankIn(placementRing, rank, id, 2)).toEqual(rank(id, nodes(4, 5)));
  });

  test('uses members of the main version for a version with one member or none', () => {
    const alone = layoutOf({}, nodes(1, 2, 3, 4));
    for (const id of idsOf(1)) expect(rankIn(alone, rank, id, 2)).toEqual(['n4', rank(id, nodes(1, 2, 3))[0]]);
    for (const id of idsOf(9)) expect(rankIn(alone, rank, id, 1)).toEqual([rank(id, nodes(1, 2, 3))[0]]);
  });

  test('shifts exactly the sessions with a low lot, and more as the shift goes on', () => {
    const homes = (below: number) => {
      const placementRing = layoutOf({ shift: { from: 0, to: 1, below } });
      return idsOf(0).map((id) => versionSlotOfNode[rankIn(placementRing, rank, id, 1)[0] ?? '']);
    };
    expect(homes(0)).toEqual(Array(200).fill(0));
    expect(homes(shiftBuckets / 2)).toEqual(idsOf(0).map((id) => (shiftBucketOf(id) < shiftBuckets / 2 ? 1 : 0)));
    expect(homes(shiftBuckets)).toEqual(Array(200).fill(1));
  });

  test('puts a pin before hash and shift, and keeps the version when its node is gone', () => {
    const [id = null] = idsOf(0);
    if (id === null) throw new Error('no id');
    const exceptions = [pin(id, 1, nodeIdAt(5))];
    const shift = { from: 1, to: 0, below: shiftBuckets };
    expect(rankIn(layoutOf({ exceptions, shift }), rank, id, 2)).toEqual(['n5', 'n4']);
    expect(rankIn(layoutOf({ exceptions }, nodes(1, 2, 3, 4)), rank, id, 1)).toEqual(['n4']);
    expect(rankIn(layoutOf({ exceptions: [pin(id, 1, null)] }), rank, id, 2)).toEqual(rank(id, nodes(4, 5)));
  });

  test('keeps a pinned user pinned after a sign-in', () => {
    const placement = Uint8Array.of(1, 2, 3, 4, 5);
    const [before, after] = [1, 2].map((byte) =>
      formatSessionId({ versionSlot: 3, placement, random: new Uint8Array(16).fill(byte) }, key),
    );
    if (before === undefined || after === undefined) throw new Error('no ids');
    expect(before).not.toBe(after);
    expect([familyOf(before), versionSlotOf(before)]).toEqual([familyOf(after), versionSlotOf(after)]);
  });

  test('gives a node new sessions of its version only while some are to live there', () => {
    const isOpen = (below: number) => {
      const placementRing = layoutOf({ shift: { from: 0, to: 1, below } });
      return [nodeIdAt(1), nodeIdAt(4)].map((node) => isOpenIn(placementRing, node));
    };
    expect(isOpen(0)).toEqual([true, true]);
    expect(isOpen(shiftBuckets / 2)).toEqual([true, true]);
    expect(isOpen(shiftBuckets)).toEqual([false, true]);
  });
});
