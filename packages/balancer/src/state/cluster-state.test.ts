import { nodeIdAt, type View } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { TestCluster } from '../../testing/harness.ts';
import { ClusterState } from './cluster-state.ts';

test('counts a node as back during its slow start, but only if no other is missing', () => {
  const cluster = new TestCluster();
  onTestFinished(() => cluster.close());
  const state = new ClusterState(() => {});
  state.welcome(cluster.welcome);
  let number = 0;
  function hasAllAt(nodes: number, stage: 'whole' | 'slow start' | 'unsettled'): boolean {
    const ring = Array.from({ length: nodes }, (_, at) => nodeIdAt(at + 1));
    const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
    const slowStart = { nodes: { [nodeIdAt(1)]: 1 / 16 }, shift: 1 };
    number += 1;
    const view: View = { ...cluster.view, number, ring, members, ...(stage === 'slow start' && { slowStart }) };
    state.onMessage({ kind: 'views', views: [view], deaths: [] });
    if (stage === 'whole') state.onMessage({ kind: 'settled', view, whole: true });
    return state.hasAllNodes;
  }
  // Two nodes die, and return one after the other.
  expect([hasAllAt(4, 'whole'), hasAllAt(2, 'unsettled')]).toEqual([true, false]);
  expect([hasAllAt(3, 'slow start'), hasAllAt(4, 'slow start')]).toEqual([false, true]);
  // A node dies while a fifth one joins.
  expect([hasAllAt(5, 'slow start'), hasAllAt(4, 'slow start')]).toEqual([true, false]);
  // The cluster is scaled down, and then a node dies and returns.
  expect([hasAllAt(2, 'whole'), hasAllAt(1, 'unsettled'), hasAllAt(2, 'slow start')]).toEqual([true, false, true]);
});
