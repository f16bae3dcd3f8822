import type { ClusterEvent } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { StartProgress } from './start-progress.ts';

const view = { term: 1, number: 1 };
const ready: ClusterEvent & { kind: 'ready' } = {
  kind: 'ready',
  ms: 1,
  url: '',
  redirectUrl: null,
  adminUrl: '',
  nodes: ['n1'],
  wanted: 3,
};
const joined = (node: string): ClusterEvent => ({ kind: 'node-joined', node, incarnation: 1, view });

function linesOf(...events: readonly ClusterEvent[]): readonly string[] {
  const lines: string[] = [];
  const progress = new StartProgress((line) => lines.push(line));
  for (const event of events) progress.onEvent(event);
  return lines;
}

test('prints each node once that joins after the cluster serves', () => {
  const events = [joined('n1'), ready, joined('n3'), joined('n1'), joined('n2'), joined('n3')];
  expect(linesOf(...events)).toEqual(['n3 has joined: 2 of 3 nodes', 'n2 has joined: 3 nodes']);
});

test('prints nothing for a node that joins again after all have served', () => {
  expect(linesOf({ ...ready, nodes: ['n1', 'n2', 'n3'] }, joined('n2'))).toEqual([]);
});
