import { once } from 'node:events';
import { type ClientRequest, get, type IncomingMessage } from 'node:http';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/cases/failing-app.mjs', import.meta.url));

interface Visit {
  readonly pid: number;
  readonly visits: number;
}

const open = (user: Client, path: string): ClientRequest =>
  get(`${user.url}${path}`, { agent: false, headers: { cookie: user.cookieHeader } }).on('error', () => {});

async function openStream(user: Client): Promise<IncomingMessage> {
  const [stream] = await once(open(user, '/events'), 'response');
  return stream.on('error', () => {}).resume();
}

const countLines = ({ events }: SpawnedCluster, text: string): number =>
  events.filter(({ msg }) => String(msg).includes(text)).length;

/** A user with a session at each node. */
async function findUsers(cluster: SpawnedCluster, nodes: number): Promise<readonly Client[]> {
  const byPid = new Map<number, Client>();
  while (byPid.size < nodes) {
    const user = new Client(cluster.url);
    byPid.set((await user.get('/')).json<Visit>().pid, user);
  }
  return [...byPid.values()];
}

describe.concurrent('a user whose pages crash one worker after the other', () => {
  test.each([
    ['an exception in a timer', 'timer', true],
    ['a rejected promise, without a session', 'promise', false],
    ['an abort', 'abort', true],
  ])('is refused, and nobody else is, after %s', async (_, how, hasSession) => {
    const cluster = await startCluster({ app, nodes: 2 });
    const others = [...(await findUsers(cluster, 2)), ...(await findUsers(cluster, 2))];
    const culprit = new Client(cluster.url);
    if (hasSession) await culprit.get('/');
    const statuses = new Set<number>();
    let orders = 0;
    let isOver = false;
    const order = async (user: Client, at: number): Promise<void> => {
      while (!isOver) {
        statuses.add((await user.post(at % 2 === 0 ? '/order' : `/order/${orders}`, '', { timeoutMs: 70_000 })).status);
        orders += 1;
      }
    };
    const ordering = others.map(order);
    await waitUntil(() => orders > 2 * others.length);
    let pages = 0;
    for (let status = 0; status !== 503 && pages < 8; pages++) {
      await cluster.settled(60_000);
      for (const user of pages < 3 ? others : []) statuses.add((await openStream(user)).statusCode ?? 0);
      // A request that is never answered looks like the cause, unless the worker names another one.
      if (how !== 'abort' && pages > 0) for (const user of others) open(user, '/export');
      const headers = hasSession ? {} : { anonymous: '1' };
      ({ status } = await culprit.post(`/report/${how}/${pages}`, '', { headers, timeoutMs: 70_000 }));
    }
    isOver = true;
    await Promise.all(ordering);
    expect(pages).toBe(4);
    // 502 is for what was in flight.
    expect([...statuses].filter((status) => status !== 200 && status !== 502)).toEqual([]);
    for (const user of others) {
      expect([(await user.post('/order/last')).status, (await openStream(user)).statusCode]).toEqual([200, 200]);
    }
    await waitUntil(() => countLines(cluster, 'are refused to') === 1);
  });
});

describe.concurrent('an app that closes its server while a stream is open', () => {
  test('has its users moved, keeps the stream, and is restarted when the stream ends', async () => {
    const cluster = await startCluster({ app, nodes: 2, flags: ['--drain-time', '5m'] });
    const [user] = (await findUsers(cluster, 2)) as [Client];
    const stream = await openStream(user);
    const before = (await user.get('/close')).json<Visit>();
    await waitUntil(() => cluster.output().includes('has handed its sessions over'));
    const after = (await user.post('/')).json<Visit>();
    expect([after.pid === before.pid, after.visits, stream.destroyed]).toEqual([false, before.visits + 1, false]);
    expect(cluster.output()).toMatch(/the app has closed its server in n\d/);
    stream.destroy();
    await waitUntil(async () => (await cluster.settled()).nodes.every(({ pid }) => pid !== before.pid));
  });

  test.each([1, 2])('is served again with all sessions when it does so in each of %i nodes', async (nodes) => {
    const cluster = await startCluster({ app, nodes, flags: ['--drain-time', '5m'] });
    const users = await findUsers(cluster, nodes);
    for (const user of users) await openStream(user);
    const before = await Promise.all(users.map(async (user) => (await user.get('/close')).json<Visit>()));
    await waitUntil(() => countLines(cluster, 'has closed its server') === nodes);
    for (const [at, user] of users.entries()) {
      const isServedByOld = async (): Promise<boolean> => {
        const { pid } = (
          await fetchOnce(cluster.url, { headers: { anonymous: '1' }, timeoutMs: 70_000 })
        ).json<Visit>();
        return before.some((visit) => visit.pid === pid);
      };
      await waitUntil(async () => !(await isServedByOld()), { timeout: 60_000 });
      expect((await user.post('/')).json<Visit>().visits).toBe((before[at]?.visits ?? 0) + 1);
    }
    expect(countLines(cluster, 'a request may have crashed the node')).toBe(0);
  });
});
