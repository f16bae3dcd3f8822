import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { HeldClients, openFilesMax } from '../support/load/held-clients.ts';
import { connectionsTo } from '../support/processes.ts';
import { waitUntil } from '../support/wait-until.ts';

const wanted = 10_000;
/** Besides the connections: to the workers, and what every process has open. */
const spare = 1_500;

test('10,000 connections held without use: the idle ones stay, all others are cut off', async () => {
  // Node has raised it as far as the system lets it.
  expect(openFilesMax(), 'this machine cannot: raise the limit of open files (ulimit -n)').toBeGreaterThan(
    wanted + spare,
  );
  // By default an upload may pause for five minutes, and a slow machine would meet the end of --keep-alive.
  const flags = ['--connections', String(wanted + spare), '--body-grace', '5s', '--keep-alive', '1h'];
  const cluster = await startCluster({ nodes: 2, flags });
  const client = new Client(cluster.url);
  await client.post('/api/counter');
  const counts: number[] = [];
  const work = async () => {
    counts.push((await client.post('/api/counter')).json<{ count: number }>().count);
  };

  const port = Number(new URL(cluster.url).port);
  const idle = new HeldClients(cluster.url, { idle: wanted });
  await idle.held();
  expect(connectionsTo(port)).toBeGreaterThanOrEqual(wanted);
  for (let at = 0; at < 100; at++) await work();
  expect(await idle.askIdle()).toBe(wanted);
  await idle.end();
  await waitUntil(() => connectionsTo(port) <= 1, { what: 'the idle ones are gone' });

  const slow = new HeldClients(cluster.url, { idle: 2_500, silent: 2_500, heads: 2_500, bodies: 2_100, readers: 400 });
  await slow.held();
  const isReaped = () => slow.open.silent === 0 && slow.open.heads === 0 && slow.open.bodies === 0;
  // A request that fails ends the test.
  while (!isReaped()) await work();
  // The readers too, who do not look. Beside the idle ones there is the one that works.
  while (connectionsTo(port) > 2_501) await work();
  expect(slow.statuses).toMatchObject({ 'heads 408': 2_500, 'bodies 408': 2_100 });
  expect([slow.open.idle, await slow.askIdle()]).toEqual([2_500, 2_500]);
  await slow.end();
  client.close();
  // One after the other, each answered: nothing failed and nothing ran twice.
  expect(counts).toEqual(counts.map((_, at) => at + 2));
});
