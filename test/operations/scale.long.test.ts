import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { fetchOnce } from '../support/client.ts';
import { counterApp, startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

test('scale beside another version, and again while its node still ends: the commands return, and each node has one name', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--drain-time', '12s'] });
  const nodesOf = async () => (await cluster.status()).nodes.map(({ id }) => id);
  await operate(cluster, 'canary', 'start', counterApp, '--share', '100');
  expect(await operate(cluster, 'scale', '3')).toContain('there are 3 nodes');
  expect(await nodesOf()).toEqual(['n1', 'n2', 'n3', 'n4']);

  // New visitors come to the other version; it takes its time to send them away.
  const url = new URL('/echo', cluster.url).href.replace(/^http/, 'ws');
  for (let at = 0; at < 6; at += 1) {
    const socket = new WebSocket(url);
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
  }
  const recall = operate(cluster, 'canary', 'recall', 'v2');
  await waitUntil(async () => (await cluster.status()).versions.at(-1)?.nodes.length === 0, { what: 'n3 to end' });
  expect(await nodesOf()).toContain('n3');
  await operate(cluster, 'scale', '4');
  expect(await recall).toContain('v2');
  expect(await nodesOf()).toEqual(['n1', 'n2', 'n4', 'n5']);
  expect((await cluster.status()).versions.map(({ name }) => name)).toEqual(['v1']);
});

test('a node that is still starting is not wanted, and wanted again: it comes, and the supervisor goes on', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const token = readFileSync(join(cluster.runDir, 'admin-token'), 'utf8').trim();
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  const scale = async (nodes: number): Promise<void> => {
    const url = new URL('/api/scale', cluster.adminUrl);
    const { status } = await fetchOnce(url, { method: 'POST', headers, body: JSON.stringify({ nodes }) });
    expect(status).toBe(202);
  };
  for (let round = 0; round < 3; round += 1) {
    await scale(3);
    await waitUntil(async () => (await cluster.status()).nodes.some(({ id, pid }) => id === 'n3' && pid !== null));
    await scale(2);
    await scale(3);
    await waitUntil(async () => {
      const { nodes, settled } = await cluster.status();
      return settled && nodes.length === 3 && nodes.every(({ health }) => health === 'alive');
    });
    await scale(2);
    await waitUntil(async () => (await cluster.status()).nodes.length === 2);
  }
  expect(cluster.supervisor.exitCode).toBeNull();
});

test('a node is killed by command while it ends in order: the command is answered', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--drain-time', '4s'] });
  const url = new URL('/echo', cluster.url).href.replace(/^http/, 'ws');
  for (let at = 0; at < 12; at += 1) {
    const socket = new WebSocket(url);
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
  }
  const restart = operate(cluster, 'restart', 'n2');
  await waitUntil(async () => !(await cluster.status()).ring.includes('n2'), { what: 'n2 to leave' });
  const kill = ['kill', 'n2', '--signal', 'TERM', '--run-dir', cluster.runDir];
  expect((await runLimpet(kill, { timeoutMs: 25_000 })).code).not.toBeNull();
  await restart;
  expect((await cluster.settled()).nodes.map(({ id, health }) => [id, health])).toEqual([
    ['n1', 'alive'],
    ['n2', 'alive'],
  ]);
});
