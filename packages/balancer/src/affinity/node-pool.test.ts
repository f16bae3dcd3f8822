import { createRank, nodeIdAt, shiftBuckets, sipKey, type View } from '@limpet/core';
import { expect, test } from 'vitest';
import { planRoutes } from '../rules/route.ts';
import { nodeCandidates } from './node-pool.ts';

/** The modes of an old node, a new one and that of a canary, when a deploy has moved this part of the sessions. */
function modesAt(part: number, slowStartShare = 1): readonly string[] {
  const ring = [1, 2, 3].map(nodeIdAt);
  const view: View = {
    ...{ term: 1, number: 1, ring, leaving: [], copies: 2, keyId: 1, hashVersion: 1 },
    members: Object.fromEntries(ring.map((id, arm) => [id, { id, incarnation: 1, arm }])),
    homing: {
      main: part < 1 ? 0 : 1,
      shift: { from: 0, to: 1, below: part * shiftBuckets },
      weights: {},
      exceptions: [],
    },
    slowStart: { nodes: {}, shift: slowStartShare },
  };
  const table = planRoutes(view, createRank(sipKey(new Uint8Array(16))));
  return nodeCandidates(table, ring, null, () => 0).map(({ mode }) => mode);
}

test('gives the users without a session to the new version near the end of a deploy, and never to a canary', () => {
  expect(modesAt(0.9)).toEqual(['serve', 'drain', 'drain']);
  expect(modesAt(0.95)).toEqual(['off', 'serve', 'drain']);
});

test('leaves none of them at the old version during a slow start', () => {
  expect(modesAt(1, 1 / 16)).toEqual(['off', 'serve', 'drain']);
});
