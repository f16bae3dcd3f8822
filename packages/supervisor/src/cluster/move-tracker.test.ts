import { nodeIdAt, type View } from '@limpet/core';
import { expect, test } from 'vitest';
import { noStats } from '../base/control-server.ts';
import { MoveTracker } from './move-tracker.ts';

const nodes = [1, 2, 3, 4].map(nodeIdAt);
const [, leaver = nodeIdAt(2)] = nodes;
const view: View = {
  term: 1,
  number: 2,
  ring: nodes,
  leaving: [],
  members: Object.fromEntries(nodes.map((id) => [id, { id, incarnation: 1 }])),
  copies: 2,
  keyId: 1,
  hashVersion: 1,
};

const drained: View = { ...view, number: 3, ring: nodes.filter((node) => node !== leaver), leaving: [leaver] };

test('reports all sessions of a drain as left until the others have counted, and then a falling rest and time', () => {
  const stats = { ...noStats, view, primary: 6_000, unadopted: 0 };
  const progress = new MoveTracker(() => ({ stats, done: null }));
  progress.published(drained, view);
  expect(progress.get(100)).toMatchObject({ node: leaver, kind: 'drain', total: 6_000, left: 6_000, etaMs: null });
  stats.view = drained;
  expect(progress.get(200)?.left).toBe(6_000);
  stats.unadopted = 1_750;
  expect(progress.get(1_000)).toMatchObject({ left: 5_250, etaMs: null });
  stats.unadopted = 1_500;
  expect(progress.get(1_500)).toMatchObject({ left: 4_500, perSecond: 1_500, etaMs: 3_000 });
  progress.settled();
  expect(progress.get(2_000)).toBeNull();
  progress.published({ ...view, number: 4 }, drained);
  expect(progress.get(3_000)).toMatchObject({ node: leaver, kind: 'join', total: 4_500, left: 4_500 });
});
