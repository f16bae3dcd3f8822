import { nodeIdAt } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { get, raw, TestCluster, until } from '../../testing/harness.ts';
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

test('opens as many connections to a node in its slow start as another has, and sends no request for that', async () => {
  const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
  const cluster = new TestCluster({ nodes: 2 });
  onTestFinished(() => cluster.close());
  const waiting: (() => void)[] = [];
  const port = await cluster.start((_, response) => void waiting.push(() => response.end()));
  const ask = (node: typeof n1) => raw(port, get('/', [`Cookie: JSESSIONID=${cluster.sessionAt(node)}`]));
  const responses = Array.from({ length: 5 }, () => ask(n1));
  await until(() => waiting.length === 5);
  cluster.publish({ ...cluster.view, number: 2, slowStart: { nodes: { [n2]: 1 / 16 }, shift: 1 } });
  await until(() => cluster.worker(n2).sockets.size === 5);
  expect(cluster.worker(n2).received).toEqual([]);
  cluster.publish({ ...cluster.view, number: 3, slowStart: { nodes: {}, shift: 1 } });
  await until(() => cluster.told.some((message) => message.kind === 'stats' && message.view?.number === 3));
  responses.push(ask(n2));
  await until(() => waiting.length === 6);
  expect([cluster.worker(n2).sockets.size, cluster.worker(n2).received.length]).toEqual([5, 1]);
  for (const end of waiting) end();
  await Promise.all(responses);
});
