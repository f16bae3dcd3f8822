import { afterAll, beforeAll, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 2, flags: ['--drain-time', '1s'] });
});
afterAll(endClusters);

test('drains a node, but not the last one that serves, and returns it to service', async () => {
  expect(await operate(cluster, 'drain', 'n1')).toMatch(/n1 is drained and down/);
  const { code, stderr } = await runLimpet(['drain', 'n2', '--run-dir', cluster.runDir], { folder: cluster.folder });
  expect([code, stderr]).toEqual([1, expect.stringContaining('LIMPET_LAST_NODE')]);
  const { nodes, lastDeaths } = await cluster.status();
  expect([nodes, lastDeaths]).toMatchObject([[{ mode: 'drain', pid: null }, { mode: 'ready' }], []]);
  expect((await new Client(cluster.url).get('/api/me')).status).toBe(200);
  expect(await operate(cluster, 'undrain', 'n1')).toMatch(/n1 is back in service/);
});

test('closes the WebSockets of a drained node with 1001, and takes new ones at another node', async () => {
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

test('refuses a name or number that means nothing with exit code 2, or with 1 if only the cluster can tell', async () => {
  const commands = ['drain two', 'drain n9', 'scale 0', 'restart two'];
  const results = commands.map((line) =>
    runLimpet([...line.split(' '), '--run-dir', cluster.runDir], { folder: cluster.folder }),
  );
  expect((await Promise.all(results)).map(({ code }) => code)).toEqual([2, 1, 2, 2]);
});
