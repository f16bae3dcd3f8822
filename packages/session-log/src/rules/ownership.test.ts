import {
  createRank,
  formatSessionId,
  type NodeId,
  nodeIdAt,
  primaryOf,
  type SessionId,
  sipKey,
  type View,
} from '@limpet/core';
import { expect, test } from 'vitest';
import { Ownership } from './ownership.ts';

const key = sipKey(new Uint8Array(16));
const rank = createRank(key);
const [n1, n2, n3] = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];

function viewOf(number: number, ring: readonly NodeId[]): View {
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  return { term: 1, number, ring, leaving: [], members, copies: 2, keyId: 1, hashVersion: 1 };
}

/** A session with these primaries in these views. */
function sessionAt(...homes: readonly (readonly [View, NodeId])[]): SessionId {
  for (let drawn = 0; ; drawn += 1) {
    const placement = Uint8Array.from([drawn >> 8, drawn, 3, 4, 5]);
    const id = formatSessionId({ versionSlot: 0, placement, random: new Uint8Array(16) }, key);
    if (homes.every(([view, node]) => primaryOf(rank, view, id) === node)) return id;
  }
}

const states = (view: View, nodes: readonly NodeId[]) =>
  new Map(nodes.map((node) => [`${node}.1`, { released: view, takenOver: view }]));

function n1In(view: View): Ownership {
  const ownership = new Ownership({ self: { id: n1, incarnation: 1 }, rank });
  ownership.enter(view);
  ownership.read(states(view, view.ring), true);
  return ownership;
}

test('makes only the sessions of a dead member wait, and only for its log', () => {
  const [before, after] = [viewOf(1, [n1, n2, n3]), viewOf(2, [n1, n2])];
  const ownership = n1In(before);
  ownership.enter(after);
  const ids = [sessionAt([before, n1]), sessionAt([before, n3], [after, n1]), sessionAt([before, n3], [after, n2])];
  ownership.read(new Map(), false);
  expect(ids.map((id) => ownership.may(id))).toEqual(['yes', 'wait', 'no']);
  ownership.read(new Map(), true);
  expect(ids.map((id) => ownership.may(id))).toEqual(['yes', 'yes', 'no']);
});

test('makes only the sessions of a stopped member wait at a join', () => {
  const [before, after] = [viewOf(1, [n2, n3]), viewOf(2, [n1, n2, n3])];
  const ownership = n1In(before);
  ownership.enter(after);
  const ids = [n2, n3].map((node) => sessionAt([before, node], [after, n1]));
  ownership.read(states(after, [n2]), true);
  expect([...ids.map((id) => ownership.may(id)), ownership.isClear]).toEqual(['yes', 'wait', false]);
  ownership.read(states(after, [n3]), true);
  expect([...ids.map((id) => ownership.may(id)), ownership.isClear]).toEqual(['yes', 'yes', true]);
});

test('makes every session wait while a member may be in an unknown view', () => {
  const view = viewOf(5, [n1, n2]);
  const ownership = new Ownership({ self: { id: n1, incarnation: 1 }, rank });
  ownership.enter(view);
  ownership.read(states(viewOf(4, [n2]), [n2]), true);
  expect(ownership.may(sessionAt([view, n1]))).toBe('wait');
});

test('takes the log of a non-member for ended, unless its writer is in a newer view', () => {
  const ownership = n1In(viewOf(5, [n1]));
  ownership.read(new Map([...states(viewOf(4, [n2]), [n2]), ...states(viewOf(6, [n3]), [n3])]), true);
  expect(['n1.1', 'n2.1', 'n3.1', 'n4.1'].map((log) => ownership.hasEnded(log))).toEqual([false, true, false, false]);
});
