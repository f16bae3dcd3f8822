import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Pool } from 'undici';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { killAtOnce, stopAtOnce } from '../../support/double-failure.ts';
import { createUsers, readOnce, startLoad } from '../../support/load/load.ts';
import { killAll } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

const idleSessions = 2_000;
const cookies: string[] = [];
const folder = temporaryFolder();
const trigger = join(folder, 'kill-at');
let cluster: SpawnedCluster;

async function start(): Promise<void> {
  const preload = fileURLToPath(new URL('./kill-at.cjs', import.meta.url));
  const env = { KILL_AT: trigger, NODE_OPTIONS: `--require ${JSON.stringify(preload)}` };
  // With a replayable route every write must succeed, and count exactly once.
  cluster = await startClusterForFile({
    folder,
    env,
    flags: ['--replayable', 'POST /api/counter'],
  });
}

/** One request for each of the idle sessions, 32 at a time. */
async function forEachIdle(ask: (pool: Pool, at: number) => Promise<void>): Promise<void> {
  const pool = new Pool(cluster.url, { connections: 32 });
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < idleSessions) await ask(pool, next++);
  };
  await Promise.all(Array.from({ length: 32 }, loop));
  await pool.close();
}

async function underLoad(fault: () => Promise<unknown>): Promise<void> {
  const load = startLoad(await createUsers(cluster.url, 40));
  await waitUntil(() => load.requests > 200, { what: 'the load' });
  await fault();
  await cluster.settled(60_000);
  expect(await load.end()).toMatchObject({ lost: 0, doubled: 0, failedReads: 0, unknown: 0, refused: 0, notes: [] });
  expect(load.otherFailures).toBe(0);
}

/** Has one worker killed in the middle of `moment`, which `cause` brings about. */
async function killAt(moment: string, cause: () => Promise<unknown> = async () => {}): Promise<void> {
  writeFileSync(trigger, moment);
  await cause();
  await waitUntil(() => !existsSync(trigger), { timeout: 60_000, what: `a worker to reach: ${moment}` });
}

const limpet = (...args: string[]) => runLimpet(args, { folder, timeoutMs: 60_000 });

beforeAll(async () => {
  await start();
  await forEachIdle(async (pool, at) => {
    const { headers, body } = await pool.request({ method: 'POST', path: '/append', body: `user ${at}` });
    await body.dump();
    cookies[at] = String(headers['set-cookie']).split(';')[0] ?? '';
  });
});
afterAll(endClusters);

test('fails no request when all nodes are killed at once', () =>
  underLoad(() => killAtOnce(cluster, ['n1', 'n2', 'n3', 'n4'])));

test('fails no request at a kill during an append, and counts the torn record', async () => {
  await underLoad(() => killAt('append'));
  await waitUntil(async () => ((await cluster.status()).sessionLog?.damaged ?? 0) > 0, { what: 'the torn record' });
});

test('has every acknowledged write at the next start after all processes are killed', async () => {
  const users = await createUsers(cluster.url, 40);
  const load = startLoad(users);
  await waitUntil(() => load.requests > 500, { what: 'the load' });
  const pids = cluster.pids();
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  killAll(pids);
  await load.end();
  await start();
  for (const { client: before, check } of users) {
    const [client, { failedReads }] = [new Client(cluster.url), check];
    for (const [name, value] of before.cookies) client.cookies.set(name, value);
    await readOnce({ client, check });
    client.close();
    expect(check).toMatchObject({ lost: 0, doubled: 0, failedReads });
  }
});

test('fails no request at a kill during a compaction', () =>
  underLoad(() =>
    killAt('compaction', async () => {
      const client = new Client(cluster.url);
      for (let sent = 0; sent < 5_000 && existsSync(trigger); sent += 1)
        await client.post('/name', String(sent).padEnd(30_000, 'x'));
      client.close();
    }),
  ));

test('fails no request at a kill during a takeover or the deletion of a log', () =>
  underLoad(async () => {
    await killAt('takeover', () => cluster.kill('n4'));
    await cluster.settled(60_000);
    await killAt('deletion', () => cluster.kill('n4'));
  }));

test('lets the cluster start again after all processes are killed during a stop', async () => {
  const [pids, saved] = [cluster.pids(), join(cluster.runDir, 'sessions')];
  cluster.supervisor.kill('SIGTERM');
  await waitUntil(() => existsSync(saved) && readdirSync(saved).length > 0, { what: 'the save to begin' });
  killAll(pids);
  await cluster.ended();
  await start();
  expect(await cluster.status()).toMatchObject({ lost: 0 });
});

test('fails no request at a kill during a drain or a join', () =>
  underLoad(async () => {
    await killAt('release', () => limpet('drain', 'n2'));
    await killAt('release', () => limpet('undrain', 'n2'));
  }));

test('fails no request when a worker is stopped across a death and a join', () =>
  underLoad(async () => {
    const stopped = await stopAtOnce(cluster, ['n1', 'n2']);
    await killAtOnce(cluster, ['n3']);
    await waitUntil(async () => (await cluster.status()).ring.includes('n3'), { what: 'the join' });
    for (const pid of stopped) process.kill(pid, 'SIGCONT');
  }));

test('still has the values of 2,000 idle sessions afterwards, and no logs of dead workers', async () => {
  let right = 0;
  await forEachIdle(async (pool, at) => {
    const { body } = await pool.request({ method: 'GET', path: '/list', headers: { cookie: cookies[at] } });
    if ((await body.text()).includes(`"list":["user ${at}"]`)) right += 1;
  });
  expect(right).toBe(idleSessions);
  const { sessionLog } = await cluster.status();
  await waitUntil(() => readdirSync(sessionLog?.folder ?? '').length === 4, { what: 'four logs to be left' });
});
