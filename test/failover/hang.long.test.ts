import { expect, test } from 'vitest';
import { type LogLine, type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { createUsers, startLoad, type User } from '../support/load/load.ts';
import { isRunning } from '../support/processes.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

useRealTimes();

const nodes = ['n1', 'n2', 'n3'];
/** No request ends at its deadline, however slow the machine is. */
const flags = ['--deadline', '60s'];
/** Requests of all users. Most of the time here is spent in pauses, which need no more. */
const perSecond = 150;
/** The silence of 3 s that ends a stopped worker begins with its last heartbeat. */
const killAfterMsMin = 2_900;
/** What no pause and no death may cause. A write that was in flight at a node when it died may be `unknown`. */
const nothingLost = { failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] };

const changes = (cluster: SpawnedCluster, change: string): readonly LogLine[] =>
  cluster.events.filter((line) => line.event === 'health' && line.change === change);

async function pidOf(cluster: SpawnedCluster, node: string): Promise<number> {
  const pid = (await cluster.status()).nodes.find(({ id }) => id === node)?.pid;
  if (!pid) throw new Error(`${node} has no process`);
  return pid;
}

/** Stops the worker of a node for a span of time. Returns whether a busy machine has woken this test so late that a kill is right. */
async function pause(cluster: SpawnedCluster, node: string, ms: number): Promise<boolean> {
  const began = performance.now();
  const pid = await cluster.kill(node, 'SIGSTOP');
  await spanOf(ms);
  if (isRunning(pid)) process.kill(pid, 'SIGCONT');
  return performance.now() - began > killAfterMsMin;
}

/** The users whose sessions live elsewhere. */
async function usersNotOn(node: string, users: readonly User[]): Promise<readonly User[]> {
  const at = await Promise.all(users.map(async ({ client }) => (await client.get('/api/me')).json().node));
  return users.filter((_, index) => at[index] !== node);
}

test('spares a node in pauses of 50 ms, 0.9 s and 2 s under load, kills it in an endless one, and loses nothing', async () => {
  const cluster = await startCluster({ nodes: 2, flags });
  const load = startLoad(await createUsers(cluster.url, 60), perSecond);
  let latePauses = 0;
  for (const ms of [50, 900, 2_000]) {
    latePauses += Number(await pause(cluster, 'n1', ms));
    await cluster.settled();
  }
  const early = changes(cluster, 'kill').length;
  expect(early).toBeLessThanOrEqual(latePauses);
  const pid = await cluster.kill('n1', 'SIGSTOP');
  await waitUntil(async () => (await pidOf(cluster, 'n1')) !== pid, { what: 'n1 to be started again' });
  await cluster.settled();
  expect(await load.end()).toMatchObject(nothingLost);
  expect(load.otherFailures).toBe(0);
  expect(changes(cluster, 'kill').slice(early)).toMatchObject([{ node: 'n1' }]);
});

test('writes succeed at the other nodes before a stopped buddy is replaced', async () => {
  const cluster = await startCluster({ nodes: 2, flags });
  const users = await usersNotOn('n2', await createUsers(cluster.url, 60));
  const load = startLoad(users);
  const pid = await cluster.kill('n2', 'SIGSTOP');
  // So that n2 is not replaced, however long the writes take.
  cluster.supervisor.kill('SIGSTOP');
  const responses = await Promise.all(users.map(({ client }) => client.post('/append', 'x')));
  // These sessions have their buddy there: no write has waited for its death.
  expect(isRunning(pid)).toBe(true);
  expect(responses.map(({ status }) => status)).toEqual(users.map(() => 200));
  cluster.supervisor.kill('SIGCONT');
  await waitUntil(() => !isRunning(pid), { what: 'its end' });
  expect(await load.end()).toMatchObject({ ...nothingLost, unknown: 0 });
});

test('a worker that was paused while nodes died and joined gives no wrong response', async () => {
  const cluster = await startCluster({ nodes: 3, flags });
  const load = startLoad(await createUsers(cluster.url, 60), perSecond);
  let latePauses = 0;
  for (let round = 0; round < 6; round += 1) {
    const at = Math.floor(round / 2);
    const [victim = '', sleeper = ''] = [nodes[at], nodes[(at + 1) % nodes.length]];
    const pid = await pidOf(cluster, victim);
    // Now before the death is known, now right after it, now during the join.
    if (round % 3 === 0) {
      const slept = pause(cluster, sleeper, 700);
      await cluster.kill(victim);
      latePauses += Number(await slept);
    } else {
      const { view } = await cluster.status();
      await cluster.kill(victim);
      const views = round % 3;
      await waitUntil(async () => ((await cluster.status()).view?.number ?? 0) >= (view?.number ?? 0) + views, {
        every: 2,
      });
      latePauses += Number(await pause(cluster, sleeper, 700));
    }
    await waitUntil(async () => (await pidOf(cluster, victim).catch(() => pid)) !== pid, { what: `${victim} again` });
    await cluster.settled();
  }
  expect(await load.end()).toMatchObject(nothingLost);
  expect(load.otherFailures).toBe(0);
  expect(changes(cluster, 'kill').length).toBeLessThanOrEqual(latePauses);
});

test('kills no worker after the supervisor was paused, alone or with all other processes', async () => {
  const cluster = await startCluster({ nodes: 2, flags });
  const { supervisor, nodes: before, view } = await cluster.status();
  const load = startLoad(await createUsers(cluster.url, 40), perSecond);
  process.kill(supervisor.pid, 'SIGSTOP');
  await spanOf(8_000);
  process.kill(supervisor.pid, 'SIGCONT');
  await waitUntil(() => cluster.status(), { what: 'the supervisor to answer' });
  const all = [supervisor.pid, ...before.map(({ pid }) => Number(pid))];
  for (const pid of all) process.kill(pid, 'SIGSTOP');
  await spanOf(8_000);
  for (const pid of all) process.kill(pid, 'SIGCONT');
  // Longer than any silence that was counted before could need to kill.
  await spanOf(4_000);
  expect(await load.end()).toMatchObject({ ...nothingLost, unknown: 0 });
  const after = await cluster.settled();
  expect(after.view).toEqual(view);
  expect(after.nodes.map(({ pid }) => pid)).toEqual(before.map(({ pid }) => pid));
  expect(changes(cluster, 'kill')).toEqual([]);
});

test('gives a stopped worker its full time after the supervisor was paused too', async () => {
  const cluster = await startCluster({ nodes: 2, flags });
  const { supervisor } = await cluster.status();
  const pid = await pidOf(cluster, 'n1');
  process.kill(supervisor.pid, 'SIGSTOP');
  process.kill(pid, 'SIGSTOP');
  await spanOf(5_000);
  const wokeAt = performance.now();
  process.kill(supervisor.pid, 'SIGCONT');
  await waitUntil(() => !isRunning(pid), { what: 'the worker to be killed' });
  expect(performance.now() - wokeAt).toBeGreaterThan(killAfterMsMin);
});

test('kills a stopped node without waiting for one that was drained seconds ago', async () => {
  const cluster = await startCluster({ nodes: 3 });
  const { code, stderr } = await runLimpet(['drain', 'n3', '--run-dir', cluster.runDir], { folder: cluster.folder });
  expect(code, stderr).toBe(0);
  // Longer than a silence that confirms a hang.
  await spanOf(4_000);
  const pid = await cluster.kill('n2', 'SIGSTOP');
  await waitUntil(async () => (await pidOf(cluster, 'n2')) !== pid, { what: 'n2 to be started again' });
  const said = cluster.events.filter(({ event, node }) => event === 'health' && node === 'n3');
  expect(said).toEqual([]);
  // Only a late supervisor may have put off the kill.
  expect(changes(cluster, 'spared').filter(({ guard }) => guard !== 'machine')).toEqual([]);
});
