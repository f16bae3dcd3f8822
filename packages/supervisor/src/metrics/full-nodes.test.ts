import { parseStore, type Store, sessionLimitsDefault } from '@limpet/core';
import { expect, test } from 'vitest';
import type { WorkerStats } from '../base/control-server.ts';
import { FullNodes } from './findings.ts';

const minute = 60_000;
const stats = (refused: number, primary: number) => ({ primary, work: { refused } }) as unknown as WorkerStats;

function open(store: Store = 'buddy') {
  const told: string[] = [];
  const sessionLimits = { ...sessionLimitsDefault, nodeSessions: 20, nodeBytes: 5_000 };
  return { told, nodes: new FullNodes({ sessionLimits, store }, (message) => told.push(message)) };
}

test('warns once and names the option when two nodes are full, and shows both in the status', () => {
  const { told, nodes } = open();
  nodes.record('n1', 1, stats(0, 20), 0);
  expect([told, nodes.whyOf('n1', 0)]).toEqual([[], null]);
  for (let at = 1; at <= 30; at += 1) {
    nodes.record('n1', 1, stats(at, 20), at * minute);
    nodes.record('n2', 1, stats(at, 20), at * minute);
  }
  const why = 'it has refused new sessions: --node-sessions allows 20; add nodes or raise the limit';
  expect(told).toEqual([`n1 is full, new users get 503; ${why}`]);
  expect([nodes.whyOf('n1', 30 * minute), nodes.whyOf('n2', 30 * minute)]).toEqual([why, why]);
});

test('forgets a full node after ten minutes without a refusal, and warns when it is full again', () => {
  const { told, nodes } = open();
  nodes.record('n1', 1, stats(1, 20), 0);
  nodes.record('n1', 1, stats(1, 3), 10 * minute);
  expect(nodes.whyOf('n1', 10 * minute)).toBeNull();
  // Its next process counts from zero.
  nodes.record('n1', 2, stats(1, 20), 11 * minute);
  expect(told).toHaveLength(2);
});

test('names the option that applies to large sessions and to a full repository', () => {
  const { told, nodes } = open();
  nodes.record('n1', 1, stats(1, 3), 0);
  expect(told[0]).toContain('--node-session-bytes allows 5000 bytes');
  const elsewhere = open(parseStore('redis://127.0.0.1:1') as Store);
  elsewhere.nodes.record('n1', 1, stats(1, 3), 0);
  expect(elsewhere.told[0]).toContain('waiting to be written to redis://127.0.0.1:1 have reached --node-sessions');
});
