import { nodeIdAt } from '@limpet/core';
import { expect, test } from 'vitest';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { queueMax } from '../limits/limits.ts';
import { NodeConnections } from './upstream-connections.ts';

test('counts requests against the limit of a node, and not tunnels', () => {
  const budget = new ConnectionBudget(() => 100);
  const upstream = new NodeConnections({ id: nodeIdAt(1), incarnation: 1 }, '/nowhere', budget);
  const all = 100 + queueMax;
  upstream.inFlight = all - 1;
  expect(upstream.isFull).toBe(false);
  upstream.inFlight = all;
  expect(upstream.isFull).toBe(true);
  // A tunnel has a connection of its own; a node with many must go on serving pages.
  upstream.tunnels = all;
  upstream.inFlight = all + all - 1;
  expect(upstream.isFull).toBe(false);
  upstream.inFlight = all + all;
  expect(upstream.isFull).toBe(true);
});
