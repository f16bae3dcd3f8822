import { availableParallelism } from 'node:os';
import { expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

test('operations: the last node that serves: is not drained, and goes on', async () => {
  const cluster = await startCluster({ nodes: 2 });
  await operate(cluster, 'drain', 'n1');
  const { code, stderr } = await runLimpet(['drain', 'n2', '--run-dir', cluster.runDir], { folder: cluster.folder });
  expect([code, stderr]).toEqual([1, expect.stringContaining('LIMPET_LAST_NODE')]);
  expect((await cluster.status()).nodes.map(({ mode }) => mode)).toEqual(['drain', 'ready']);
  expect((await new Client(cluster.url).get('/api/me')).status).toBe(200);
});

test('operations: a drained node has WebSockets: their clients get 1001 and come anew, to another node', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--drain-time', '1s'] });
  const url = new URL('/echo', cluster.url).href.replace(/^http/, 'ws');
  const codes: number[] = [];
  const open = async (): Promise<void> => {
    const socket = new WebSocket(url);
    socket.on('close', (code) => codes.push(code));
    await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
  };
  for (let i = 0; i < 8; i += 1) await open();
  await operate(cluster, 'drain', 'n1');
  const first = codes.length;
  expect(first).toBeGreaterThan(0);
  await open();
  await operate(cluster, 'undrain', 'n1');
  await operate(cluster, 'drain', 'n2');
  await waitUntil(() => codes.length === 9, { what: 'all WebSockets to be closed' });
  expect(codes).toEqual(Array(9).fill(1001));
});

test('operations: new nodes start no more at a time than half of the processors', async () => {
  const cluster = await startCluster({ nodes: 1 });
  const atOnce: number[] = [];
  const scaled = operate(cluster, 'scale', '5');
  await waitUntil(async () => {
    const { nodes } = await cluster.status();
    atOnce.push(nodes.filter(({ health, pid }) => health === 'starting' && pid !== null).length);
    return nodes.length === 5 && nodes.every(({ health }) => health === 'alive');
  });
  await scaled;
  // One more may be seen: a node that is ready and no member yet.
  const startsMax = Math.max(1, Math.floor(availableParallelism() / 2));
  expect(Math.max(...atOnce)).toBeGreaterThan(0);
  expect(Math.max(...atOnce)).toBeLessThanOrEqual(startsMax + 1);
});
