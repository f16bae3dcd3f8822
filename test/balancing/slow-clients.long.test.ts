import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { HeldClients, openFilesMax } from '../support/load/held-clients.ts';
import { connectionsTo } from '../support/processes.ts';
import { waitUntil } from '../support/wait-until.ts';

const wanted = 10_000;
/** Besides the connections: to the workers, and what every process has open. */
const spare = 1_500;

test('keeps 10,000 idle connections, and serves another client meanwhile', async () => {
  // Node has raised it as far as the system lets it.
  expect(openFilesMax(), 'this machine cannot: raise the limit of open files (ulimit -n)').toBeGreaterThan(
    wanted + spare,
  );
  // A slow machine would meet the end of --keep-alive.
  const flags = ['--connections', String(wanted + spare), '--keep-alive', '1h'];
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
  client.close();
  // One after the other, each answered: nothing failed and nothing ran twice.
  expect(counts).toEqual(counts.map((_, at) => at + 2));
});
