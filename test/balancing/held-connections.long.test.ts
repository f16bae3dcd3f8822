import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { HeldClients } from '../support/load/held-clients.ts';
import { connectionsTo } from '../support/processes.ts';
import { waitUntil } from '../support/wait-until.ts';

// As they are by default, but short: how long is shown by unit tests.
const limits = ['--connect-idle-timeout', '2s', '--header-timeout', '2s', '--body-grace', '1s', '--send-timeout', '2s'];

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 2, flags: limits });
});
afterAll(() => endClusters());

test('keeps the idle ones of 2,000 held connections, cuts all others, and disturbs no other user', async () => {
  const port = Number(new URL(cluster.url).port);
  const client = new Client(cluster.url);
  await client.post('/api/counter');
  const held = new HeldClients(cluster.url, { idle: 1_000, silent: 300, heads: 300, bodies: 300, readers: 100 });
  const counts: number[] = [];
  let isHeld = false;
  const holding = held.held().finally(() => {
    isHeld = true;
  });
  const isReaped = () => held.open.silent === 0 && held.open.heads === 0 && held.open.bodies === 0;
  // A request that fails ends the test.
  while (!isHeld || !isReaped()) counts.push((await client.post('/api/counter')).json<{ count: number }>().count);
  await holding;
  // One after the other, each answered: nothing failed and nothing ran twice.
  expect(counts).toEqual(counts.map((_, at) => at + 2));
  expect(held.statuses).toMatchObject({ 'heads 408': 300, 'bodies 408': 300 });
  expect(held.statuses).not.toHaveProperty('silent 408');
  // The readers too, who do not look. Beside the idle ones there is the one that works.
  await waitUntil(() => connectionsTo(port) === 1_001, { what: 'the readers are cut off' });
  expect([held.open.idle, held.cut.idle]).toEqual([1_000, undefined]);
  expect(await held.askIdle()).toBe(1_000);
  await held.end();
  await waitUntil(() => connectionsTo(port) <= 1, { what: 'nothing is left of them' });
  client.close();
});
