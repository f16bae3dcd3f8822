import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { release } from '@limpet/core';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { counterApp, type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { killSupervisor, startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** An argument for node: limpet takes itself for version 4.0.0-1 with contract 0, and otherwise for 4.0.0-0. */
const asOlder = (contract: number): string =>
  `--import=${new URL(`../../fixtures/as-older-limpet.mjs?contract=${contract}`, import.meta.url).href}`;
const names = new RegExp(`limpet 4.0.0-1 runs in .*, and this is ${release.version}, .*limpet stop\``);

/** A cluster of limpet 4.0.0-1, with the session of somebody who has counted to 1. */
async function startOlder(): Promise<{ readonly older: SpawnedCluster; readonly id: string }> {
  const older = await startCluster({ nodes: 2, env: { NODE_OPTIONS: asOlder(0) } });
  const client = new Client(older.url);
  await client.post('/api/counter');
  const id = client.cookies.get('JSESSIONID') ?? '';
  client.close();
  return { older, id };
}

async function limpetIn({ folder, runDir }: SpawnedCluster, ...args: string[]) {
  const { code, stdout, stderr } = await runLimpet([...args, '--run-dir', runDir], { folder, timeoutMs: 60_000 });
  return { code, output: stdout + stderr };
}
const startArgs = ['start', counterApp, '--port', '0', '--admin-port', '0', '--log', 'pretty'] as const;

async function countedOn(older: SpawnedCluster, id: string): Promise<unknown> {
  const newer = await startCluster({ folder: older.folder, nodes: 2 });
  const client = new Client(newer.url);
  client.cookies.set('JSESSIONID', id);
  return (await client.post('/api/counter')).json().count;
}

test('commands and starts name a running older version and change nothing, and a stop ends it and keeps its sessions', async () => {
  const { older, id } = await startOlder();
  for (const args of [['status'], ['kill', 'n1'], startArgs]) {
    expect(await limpetIn(older, ...args)).toMatchObject({ code: 1, output: expect.stringMatching(names) });
  }
  expect((await older.status()).nodes.map(({ incarnation }) => incarnation)).toEqual([1, 1]);
  expect(await limpetIn(older, 'stop')).toMatchObject({ code: 0, output: 'stopped\n' });
  expect(await older.ended()).toBe(0);
  expect(await countedOn(older, id)).toBe(2);
});

test('a start names the orphans of an older version and leaves them, and a stop ends them and keeps their sessions', async () => {
  const { older, id } = await startOlder();
  await killSupervisor(older);
  const left = 'limpet start` of version 4.0.0-1 takes them over';
  expect(await limpetIn(older, 'status')).toMatchObject({ code: 1, output: expect.stringContaining(left) });
  const pids = older.pids();
  // The processes themselves say which version started them.
  rmSync(join(older.runDir, 'cluster.json'));
  expect(await limpetIn(older, ...startArgs)).toMatchObject({ code: 1, output: expect.stringMatching(names) });
  expect(older.pids()).toEqual(pids);
  expect(await limpetIn(older, 'stop')).toMatchObject({ code: 0 });
  expect(await countedOn(older, id)).toBe(2);
});

test('processes of an incompatible version that was installed under a running cluster say so and do not start', async () => {
  // Only the supervisor is of the older one: the flag is its own.
  const cluster = await startCluster({
    nodes: 1,
    waitReady: false,
    through: ([node = '', ...rest]) => [node, asOlder(0), ...rest],
  });
  expect(await cluster.ended(60_000)).toBe(1);
  expect(cluster.output()).toContain(
    `limpet ${release.version} was installed under a running cluster of limpet 4.0.0-1`,
  );
});

test('replaces the processes of an older version with the same contract one by one under load, and fails no request', async () => {
  const older = await startCluster({ nodes: 3, env: { NODE_OPTIONS: asOlder(release.contract) } });
  const behind = 'warning: the cluster runs Limpet 4.0.0-0, and this command runs Limpet';
  expect(await limpetIn(older, 'status')).toMatchObject({ code: 0, output: expect.stringContaining(behind) });
  expect((await limpetIn(older, 'status', '--json')).output).not.toContain(behind);
  const load = startLoad(await createUsers(older.url, 10));
  await killSupervisor(older);
  const newer = await startAgain(older, { nodes: 3 });
  expect((await limpetIn(newer, 'restart')).code).toBe(0);
  // The balancer is still of the older version.
  expect((await limpetIn(newer, 'status')).output).toContain(behind);
  const balancer = (await newer.status()).balancers[0]?.pid ?? 0;
  process.kill(balancer, 'SIGTERM');
  const isReplaced = async () => ![null, balancer].includes((await newer.settled()).balancers[0]?.pid ?? null);
  await waitUntil(isReplaced, { what: 'the next balancer' });
  expect((await limpetIn(newer, 'status')).output).not.toContain('this command runs');
  const before = load.requests;
  await waitUntil(() => load.requests > before + 100, { what: 'requests through it' });
  const failures = load.otherFailures;
  const tally = await load.end();
  expect(tally).toMatchObject({ failedReads: 0, failedWrites: 0, refused: 0, lost: 0, doubled: 0, notes: [] });
  expect(failures).toBe(0);
});
