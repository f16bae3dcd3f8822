import { defaultPlacementRules, type NodeId, nodeIdAt, type SessionFamily } from '@limpet/core';
import { expect, test } from 'vitest';
import { changedFamilies } from './changed-families.ts';

const override = (family: string, versionSlot: number, node: NodeId | null, since = 0) => ({
  family: family as SessionFamily,
  arm: versionSlot,
  node,
  since,
});

test('names the users who move when only overrides differ', () => {
  const before = { ...defaultPlacementRules, exceptions: [override('a', 1, null), override('b', 1, null)] };
  const after = { ...defaultPlacementRules, exceptions: [override('b', 1, null, 5), override('c', 0, nodeIdAt(2))] };
  expect(changedFamilies(before, after)).toEqual(new Set(['a', 'c']));
  expect(changedFamilies(before, { ...after, weights: { n1: 2 } })).toBeNull();
});
