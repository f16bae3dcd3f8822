import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { operate } from '../support/operate.ts';
import { spanOf, statusEveryMs, waitUntil } from '../support/wait-until.ts';
import { block, readMetric, sendAlone, times } from './busy.ts';

const app = fileURLToPath(new URL('busy-app.mjs', import.meta.url));

/** Each run of `/slow-count`, as its name and its node. */
const runsOf = ({ folder }: SpawnedCluster): readonly string[][] =>
  existsSync(join(folder, 'saves'))
    ? readFileSync(join(folder, 'saves'), 'utf8')
        .trim()
        .split('\n')
        .map((line) => line.split(' '))
    : [];

const count = async (user: Client) => (await user.post('/count')).json<{ count: number; node: string }>();

test.each([
  [2, 'drain'],
  [1, 'restart'],
])('serves a backlog that is longer than the deadline, with %i nodes and a %s of n1', async (nodes, command) => {
  const flags = ['--deadline', '15s', '--drain-time', '5m'];
  const cluster = await startCluster({ app, nodes, flags });
  const users = times(250, () => new Client(cluster.url));
  const responses = Promise.all(
    users.map((user, at) => user.get(`/slow-count?name=${at}&ms=${100 * nodes}`, { timeoutMs: 240_000 })),
  );
  await operate(cluster, command, 'n1');
  await responses;
  const runs = runsOf(cluster);
  expect(runs.map(([name]) => name).sort()).toEqual(times(250, String).sort());
  const nodeOf = Object.fromEntries(runs);
  for (const [at, { status, outcome }] of (await responses).entries()) {
    // Only a request whose session has moved to a busy node may be left unconfirmed.
    if (status !== 200) expect([status, outcome, command, nodeOf[at]]).toEqual([504, 'unknown', 'drain', 'n1']);
    else expect((await count(users[at] as Client)).count).toBe(2);
  }
  for (const user of users) user.close();
});

test('responds with 504 if a session moves during its request to a node that is blocked, and runs it only once', async () => {
  const cluster = await startCluster({ app, nodes: 2, flags: ['--deadline', '3s', '--drain-time', '5m'] });
  async function findUser(node: string): Promise<Client> {
    const user = new Client(cluster.url);
    return (await count(user)).node === node ? user : findUser(node);
  }
  const [ann, other, blocker] = [await findUser('n1'), await findUser('n1'), await findUser('n2')];
  const response = ann.post('/slow-count?name=ann&file=go');
  await waitUntil(() => runsOf(cluster).length > 0);
  const drained = operate(cluster, 'drain', 'n1');
  await waitUntil(async () => (await count(other)).node === 'n2', { what: 'the move' });
  const unblock = await block(cluster, (path) => blocker.get(path));
  writeFileSync(join(cluster.folder, 'go'), '');
  expect(await response).toMatchObject({ status: 504, outcome: 'unknown' });
  await Promise.all([unblock(), drained]);
  // Her first request and this one count, and perhaps the one in between.
  expect([2, 3]).toContain((await count(ann)).count);
  expect(runsOf(cluster)).toEqual([['ann', 'n1']]);
});

test('kills no worker for a turn of many slow pages that is longer than --hang-timeout', async () => {
  useRealTimes();
  const cluster = await startCluster({ app, nodes: 1, flags: ['--hang-timeout', '10s'] });
  const users = Array.from({ length: 50 }, () => new Client(cluster.url));
  const clickAll = (path: string) => Promise.all(users.map((user) => user.get(path)));
  // Leaves a connection to the worker for each user, so that it reads all later pages in one turn.
  await clickAll('/wait?ms=1000');
  // The cluster becomes quiet, and the worker learns of its waking only after that turn.
  await spanOf(5_000);
  expect(new Set((await clickAll('/sleep?ms=400')).map(({ status }) => status))).toEqual(new Set([200]));
  expect(cluster.output()).not.toContain('hanging');
  for (const user of users) user.close();
});

test('runs each POST in the queue of a single node once, over a restart', async () => {
  const flags = ['--node-requests', '1', '--queue-timeout', '5m', '--drain-time', '1s'];
  const cluster = await startCluster({ app, nodes: 1, flags });
  const untilMetric = (name: string, count: number) =>
    waitUntil(async () => (await readMetric(cluster, name)) === count, { what: name, every: statusEveryMs });
  const poll = await sendAlone(cluster, 'GET /poll');
  await untilMetric('limpet_requests_in_flight', 1);
  const names = times(10, String);
  const responses = Promise.all(names.map((name) => fetchOnce(`${cluster.url}/save?name=${name}`, { method: 'POST' })));
  await untilMetric('limpet_requests_queued', names.length);
  await operate(cluster, 'restart', 'n1');
  poll.destroy();
  expect(new Set((await responses).map(({ status }) => status))).toEqual(new Set([200]));
  expect(readFileSync(join(cluster.folder, 'saves'), 'utf8').trim().split('\n').sort()).toEqual(names);
});

test('sees an overload whose clients give up in the queue, before its timeout', async () => {
  const cluster = await startCluster({ app, nodes: 1, flags: ['--node-requests', '16', '--queue-timeout', '5m'] });
  const load = setInterval(async () => {
    const sockets = await Promise.all(times(2, () => sendAlone(cluster, 'GET /sleep?ms=25')));
    for (const socket of sockets) setTimeout(() => socket.destroy(), 3_000).unref();
  }, 25);
  const findWarning = () => cluster.events.find(({ event }) => event === 'overload');
  const warning = await waitUntil(findWarning, { what: 'the overload' }).finally(() => clearInterval(load));
  expect(warning?.message).toContain('--queue-timeout');
});
