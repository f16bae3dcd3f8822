import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { nodeIdAt } from '@limpet/core';
import { expect, onTestFinished, test } from 'vitest';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { queueMax } from '../limits/limits.ts';
import { takeSocketPath } from './endpoint.ts';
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

test.each([
  ['three sockets', ['http', 'h1', 'h2'], ['http', 'h1', 'h2', 'http']],
  ['one socket, as in earlier releases', ['http'], ['http', 'http', 'http', 'http']],
])('takes turns for a worker with %s', (_, names, expected) => {
  const folder = mkdtempSync(join(tmpdir(), 'lb-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const name of names) writeFileSync(join(folder, `n1.1.${name}`), '');
  const { endpoint } = new NodeConnections({ id: nodeIdAt(1), incarnation: 1 }, folder, new ConnectionBudget());
  expect(expected.map(() => basename(takeSocketPath(endpoint) ?? ''))).toEqual(expected.map((name) => `n1.1.${name}`));
});
