import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { limpetBin, type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { startSteadyLoad } from '../../support/load/steady-load.ts';
import { killAll } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

const nothingLeft = (cluster: SpawnedCluster): Promise<boolean> =>
  waitUntil(() => cluster.pids().length === 0, { what: 'the last process to end' });

const ways: readonly (readonly [string, (pid: number) => void])[] = [
  ['SIGTERM', (pid) => process.kill(pid, 'SIGTERM')],
  [
    'SIGINT twice within a millisecond, as npm passes it on',
    (pid) => {
      process.kill(pid, 'SIGINT');
      process.kill(pid, 'SIGINT');
    },
  ],
];

test.each(ways)('stops under load with exit code 0, no failed request and no process left at %s', async (_, send) => {
  const cluster = await startCluster({ nodes: 2 });
  const load = startSteadyLoad(new URL('/slow?ms=30', cluster.url), 50);
  await waitUntil(() => load.answered > 50, { what: 'the load' });
  send(cluster.supervisor.pid ?? 0);
  expect(await cluster.ended()).toBe(0);
  expect(await load.end()).toEqual([]);
  await nothingLeft(cluster);
  expect(existsSync(join(cluster.runDir, 'sockets', 'control'))).toBe(false);
});

test('reloads the configuration at SIGHUP without a terminal, and goes on serving', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const before = await cluster.settled();
  cluster.supervisor.kill('SIGHUP');
  const isRead = () => cluster.events.some(({ event }) => event === 'reloaded');
  await waitUntil(isRead, { what: 'the line about the configuration' });
  expect((await cluster.status()).nodes.map(({ pid }) => pid)).toEqual(before.nodes.map(({ pid }) => pid));
});

test('exits with 0 and leaves no process at limpet stop from another terminal', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const client = new Client(cluster.url);
  await client.post('/api/counter');
  const stop = spawn(process.execPath, [limpetBin, 'stop', '--run-dir', cluster.runDir], { stdio: 'ignore' });
  try {
    expect(await cluster.ended()).toBe(0);
    await waitUntil(() => stop.exitCode === 0, { what: 'limpet stop to end with 0' });
    await nothingLeft(cluster);
  } finally {
    killAll(stop.pid && stop.exitCode === null ? [stop.pid] : []);
    client.close();
  }
});
