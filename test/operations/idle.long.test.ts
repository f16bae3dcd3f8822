import { appendFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import {
  endClusters,
  type SpawnedCluster,
  startCluster,
  startClusterForFile,
  temporaryFolder,
} from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { killSupervisor, startAgain } from '../support/reattachment.ts';
import { fetchAdmin } from '../support/status.ts';
import { waitUntil } from '../support/wait-until.ts';

useRealTimes();

/** How often the main threads have waited for an event. */
const wakeUpsOf = (pids: readonly number[]): string =>
  pids.map((pid) => /^voluntary_ctxt_switches:\s*(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]).join();

/** Waits until these processes sleep through five calls of `act`, each of which is followed by a turn of an active cluster. */
function waitUntilAsleep(pids: readonly number[], act: () => unknown = () => {}): Promise<unknown> {
  const isAsleep = async (): Promise<boolean> => {
    const before = wakeUpsOf(pids);
    for (let left = 5; left > 0; left -= 1) await Promise.all([act(), sleep(50)]);
    return wakeUpsOf(pids) === before;
  };
  return waitUntil(isAsleep, { what: 'the cluster to become idle' });
}

const noIdleTurns = `-r "${fileURLToPath(new URL('../fixtures/clocks/no-idle-turns.cjs', import.meta.url))}"`;

describe.runIf(process.platform === 'linux')('a quiet cluster', () => {
  let cluster: SpawnedCluster;
  let user: Client;
  beforeAll(async () => {
    cluster = await startClusterForFile({
      nodes: 2,
      flags: ['--hang-timeout', '10s'],
      env: { NODE_OPTIONS: noIdleTurns },
    });
    user = new Client(cluster.url);
  });
  afterAll(() => endClusters());

  /** Writes to the session, and waits until the supervisor and the workers sleep for five turns of an active cluster. */
  async function writeAndRest(): Promise<{ readonly count: number; readonly pid: number }> {
    await cluster.settled();
    const { count, node } = (await user.post('/api/counter')).json();
    const { nodes, supervisor } = await cluster.status();
    await waitUntilAsleep([supervisor.pid, ...nodes.map(({ pid }) => Number(pid))]);
    return { count: Number(count), pid: Number(nodes.find(({ id }) => id === node)?.pid) };
  }

  const readCount = async (): Promise<unknown> => (await user.get('/api/counter')).json().count;

  test('replaces a killed worker without a request, and keeps its session', async () => {
    const { count, pid } = await writeAndRest();
    process.kill(pid, 'SIGKILL');
    await waitUntil(() => cluster.events.some(({ event, how }) => event === 'death' && how === 'SIGKILL'));
    expect(await readCount()).toBe(count);
  });

  test('kills a stopped worker for which a request waits, and serves that request', async () => {
    const { count, pid } = await writeAndRest();
    process.kill(pid, 'SIGSTOP');
    expect(await readCount()).toBe(count);
    expect((await cluster.status()).lastDeaths.at(-1)?.how).toMatch(/^killed, its process has been silent/);
  });

  /** Clicks until the user's buddy sleeps through the clicks, and then has the cluster take a turn. */
  async function clickUntilIdle(): Promise<Record<'primary' | 'buddy', { id: string; pid: number; log: string }>> {
    const { nodes } = await cluster.settled();
    const { node } = (await user.post('/api/counter')).json();
    const { folder } = JSON.parse(readFileSync(join(cluster.runDir, 'session-log.json'), 'utf8'));
    const find = (isPrimary: boolean) => {
      const { id = '', pid, incarnation } = nodes.find(({ id }) => (id === node) === isPrimary) ?? {};
      return { id, pid: Number(pid), log: resolve(cluster.runDir, folder, 'logs', `${id}.${incarnation}`) };
    };
    await waitUntilAsleep([find(false).pid], () => user.post('/api/counter'));
    await fetchAdmin(cluster.adminUrl, '/metrics');
    return { primary: find(true), buddy: find(false) };
  }

  test('stays idle while a request is open', async () => {
    const { buddy } = await clickUntilIdle();
    const held = user.get('/held');
    await waitUntil(async () => (await user.get('/waiting')).json().waiting === 1);
    // Waking is what an open request must not cause, so there is time for it first.
    await sleep(1_000);
    await waitUntilAsleep([buddy.pid]);
    await user.post('/go');
    expect((await held).status).toBe(200);
  });

  test('kills a worker whose loop blocks between clicks', async () => {
    const { primary } = await clickUntilIdle();
    const since = cluster.events.length;
    await user.get('/block?ms=600000&idle');
    const changes = cluster.events.slice(since).filter(({ event, node }) => event === 'health' && node === primary.id);
    expect(changes.map(({ change, clock }) => `${change} ${clock}`)).toEqual(['suspect loop', 'kill loop']);
  });

  test('shows a short block in the metrics', async () => {
    const { primary } = await clickUntilIdle();
    await user.get('/block?ms=900&idle');
    const pattern = new RegExp(`^limpet_event_loop_lag_seconds\\{process="${primary.id}"\\} (.+)$`, 'm');
    const lagOf = async () => Number(pattern.exec((await fetchAdmin(cluster.adminUrl, '/metrics')).body)?.[1]);
    await waitUntil(async () => (await lagOf()) > 0.3, { what: 'the block to show' });
  });

  test('has the latest sessions and requests in its first status, and in its first metrics', async () => {
    const sum = (text: string, name: string): number =>
      [...text.matchAll(new RegExp(`^${name}\\S* (\\d+)$`, 'gm'))].reduce((all, [, count]) => all + Number(count), 0);
    const readRequests = async () =>
      sum((await fetchAdmin(cluster.adminUrl, '/metrics')).body, 'limpet_requests_total');
    const readSessions = async () => (await cluster.status()).nodes.reduce((all, one) => all + one.sessions.primary, 0);
    const sessions = await readSessions();
    await clickUntilIdle();
    const requests = await readRequests();
    await new Client(cluster.url).post('/api/counter');
    expect(await readRequests()).toBe(requests + 1);
    await new Client(cluster.url).post('/api/counter');
    expect(await readSessions()).toBe(sessions + 2);
  });

  test('has a buddy read a log that has grown', async () => {
    const { buddy } = await clickUntilIdle();
    const readBytes = (): number => Number(/^rchar: (\d+)/.exec(readFileSync(`/proc/${buddy.pid}/io`, 'utf8'))?.[1]);
    const before = readBytes();
    await user.post('/name', 'x'.repeat(20_000));
    await waitUntil(() => readBytes() - before > 20_000, { what: 'the buddy to read' });
  });

  test('restores a file of a log that is deleted between clicks', async () => {
    const { primary } = await clickUntilIdle();
    await user.post('/api/counter');
    const file = join(primary.log, String(readdirSync(primary.log).findLast((name) => name !== 'state')));
    rmSync(file);
    await waitUntil(() => existsSync(file), { what: 'the file to be restored' });
  });

  test('shows new output, and restores a deleted session log', async () => {
    const { count, pid } = await writeAndRest();
    appendFileSync(join(cluster.runDir, 'logs', 'n1.log'), 'a line in the night\n');
    await waitUntil(() => cluster.output().includes('a line in the night'));
    const { folder } = JSON.parse(readFileSync(join(cluster.runDir, 'session-log.json'), 'utf8'));
    const { nodes } = await cluster.status();
    const logs = nodes.map(({ id, incarnation }) => resolve(cluster.runDir, folder, 'logs', `${id}.${incarnation}`));
    await writeAndRest();
    rmSync(resolve(cluster.runDir, folder), { recursive: true });
    await waitUntil(() => logs.every((log) => existsSync(join(log, 'state'))), { what: 'the logs to be restored' });
    for (const node of nodes) process.kill(Number(node.pid), 'SIGKILL');
    await waitUntil(() => cluster.events.some((line) => line.event === 'died' && line.pid === pid));
    await cluster.settled();
    expect(await readCount()).toBe(count + 1);
  });
});

test.runIf(process.platform === 'linux')(
  'a cluster that a new supervisor has taken over is idle between clicks',
  async () => {
    const options = { nodes: 2, env: { NODE_OPTIONS: noIdleTurns } };
    const first = await startCluster(options);
    const user = new Client(first.url);
    const { node } = (await user.post('/api/counter')).json();
    await killSupervisor(first);
    const { nodes } = await (await startAgain(first, options)).settled();
    const [primary, buddy] = [true, false].map((is) => Number(nodes.find(({ id }) => (id === node) === is)?.pid));
    await waitUntilAsleep([Number(buddy)], () => user.get('/api/counter'));
    process.kill(Number(primary), 'SIGKILL');
    expect((await user.post('/api/counter')).json().count).toBe(2);
  },
);

test.runIf(process.platform === 'linux')('a quiet cluster syncs a change after --session-sync', async () => {
  const preload = join(temporaryFolder(), 'show-syncs.cjs');
  writeFileSync(
    preload,
    `const fs = require('node:fs');
    const { fsync } = fs;
    fs.fsync = (fd, done) => {
      console.log('a file is synced');
      fsync(fd, done);
    };
    require('node:module').syncBuiltinESMExports();`,
  );
  const cluster = await startCluster({
    nodes: 1,
    flags: ['--session-sync', '200ms'],
    env: { NODE_OPTIONS: `-r ${preload} ${noIdleTurns}` },
  });
  const user = new Client(cluster.url);
  await user.post('/api/counter');
  await waitUntilAsleep([Number((await cluster.status()).nodes[0]?.pid)]);
  await fetchAdmin(cluster.adminUrl, '/metrics');
  const countSyncs = (): number => readFileSync(join(cluster.runDir, 'logs', 'n1.log'), 'utf8').split('synced').length;
  const before = countSyncs();
  await user.post('/api/counter');
  await waitUntil(() => countSyncs() > before, { what: 'the change to be synced' });
});

test.runIf(process.platform === 'linux')('a quiet cluster shows new output under the imitation of macOS', async () => {
  const asMacos = `-r "${fileURLToPath(new URL('../fixtures/platforms/as-macos.cjs', import.meta.url))}"`;
  const cluster = await startCluster({ nodes: 1, env: { NODE_OPTIONS: `${noIdleTurns} ${asMacos}` } });
  await waitUntilAsleep([Number(cluster.supervisor.pid)]);
  appendFileSync(join(cluster.runDir, 'logs', 'n1.log'), 'a line in the night\n');
  await waitUntil(() => cluster.output().includes('a line in the night'));
});
