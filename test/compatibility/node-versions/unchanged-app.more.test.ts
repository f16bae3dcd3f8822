import { randomUUID } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { createClient } from 'redis';
import { io } from 'socket.io-client';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { Client, fetchOnce } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const app = fileURLToPath(new URL('../../apps/sessions/unchanged.cjs', import.meta.url));
const kinds = ['plain', 'rolling', 'eager', 'lru', 'uuid', 'late', 'fastify', 'fastify-uuid'];
let cluster: SpawnedCluster;

beforeAll(async () => {
  cluster = await startClusterForFile({ app, nodes: 2 });
});
afterAll(endClusters);

interface Seen {
  readonly sid: string;
  readonly node: string;
  readonly count?: number;
  readonly [attribute: string]: unknown;
}
const read = async (user: Client, path: string): Promise<Seen> => (await user.get(path)).json<Seen>();

/** A user whose first request has gone to this node. */
async function userAt(node: string, kind: string): Promise<Client> {
  for (;;) {
    const user = new Client(cluster.url);
    const response = await user.get(`/${kind}/count`, { headers: { 'user-agent': randomUUID() } });
    if (response.json<Seen>().node === node) return user;
  }
}

/** Signs in two users for each kind. The returned function lets each click once at `url`, and expects that all are still there. */
async function signIn(url: string): Promise<(url: string) => Promise<void>> {
  const users = [...kinds, ...kinds].map((kind) => ({ kind, name: randomUUID(), client: new Client(url) }));
  for (const { kind, name, client } of users)
    await client.get(`/${kind}/login?user=${name}`, { headers: { 'user-agent': name } });
  let count = 0;
  return async (now) => {
    count += 1;
    for (const { kind, name, client } of users) {
      await client.get(`${now}/${kind}/count`);
      expect([kind, await read(client, `${now}/${kind}/`)]).toMatchObject([kind, { user: name, count }]);
    }
  };
}

async function killAll(running: SpawnedCluster): Promise<void> {
  await Promise.all(['n1', 'n2'].map((node) => running.kill(node)));
  await running.settled();
}

describe('an app with sessions in its memory', () => {
  test('is promised that they survive, and gets no warning', async () => {
    expect(cluster.events.find(({ event }) => event === 'ready')?.['msg']).toContain('sessions survive');
    expect(cluster.output()).not.toMatch(/MemoryStore|of its own/);
  });

  test('keeps the name and the attributes of its cookie, and sends it when the options say so', async () => {
    const cookiesOf = async (user: Client, path: string) =>
      ((await user.get(path)).headers['set-cookie'] ?? []).filter((line) => !line.startsWith('limpet-node'));
    const user = new Client(cluster.url);
    expect(await cookiesOf(user, '/plain/')).toEqual([]);
    expect((await cookiesOf(user, '/plain/count')).join()).toMatch(/^connect\.sid=s%3A[^;]+; Path=\/plain; HttpOnly$/);
    expect(await cookiesOf(user, '/plain/count')).toEqual([]);
    expect(await cookiesOf(user, '/eager/')).toHaveLength(1);
    await user.get('/rolling/count');
    expect((await cookiesOf(user, '/rolling/')).join()).toMatch(/; Expires=.*; HttpOnly; SameSite=Strict$/);
    await user.get('/eager/count');
    await user.get('/eager/unset');
    expect((await read(user, '/eager/')).count).toBeUndefined();
  });

  test('changes Cache-Control only where shared caches would hand out a session cookie', async () => {
    const controlOf = async (path: string) => (await fetchOnce(cluster.url + path)).headers['cache-control'];
    expect(await controlOf('/plain/count')).toBeUndefined();
    expect(await controlOf('/plain/public')).toBe('public, max-age=60');
    expect(await controlOf('/eager/public')).toBe('private, max-age=60');
  });

  test.each(kinds)('ends the old id at a sign-in and the session at a sign-out: %s', async (kind) => {
    const [user, thief] = [new Client(cluster.url), new Client(cluster.url)];
    const steal = () => user.cookies.forEach((value, name) => void thief.cookies.set(name, value));
    const { sid } = await read(user, `/${kind}/count`);
    if (kind.endsWith('uuid')) expect(sid).toMatch(/^[\da-f-]{36}$/);
    steal();
    await user.get(`/${kind}/login?user=ann`);
    expect((await read(thief, `/${kind}/`)).sid).not.toBe(sid);
    expect(await read(user, `/${kind}/`)).toMatchObject({ user: 'ann' });
    steal();
    await user.get(`/${kind}/logout`);
    expect(await read(thief, `/${kind}/`)).not.toHaveProperty('user');
  });

  test("ends a session when its cookie's maxAge is over", async () => {
    const user = new Client(cluster.url);
    const { sid } = await read(user, '/brief/count');
    const other = new Client(cluster.url);
    await waitUntil(async () => (await other.get(`/brief/store/get?sid=${sid}`)).body === 'null');
    expect((await read(user, '/brief/')).sid).not.toBe(sid);
  });

  test("takes names that Limpet's own sessions reserve", async () => {
    const user = new Client(cluster.url);
    const names = ['update', 'renew', 'rollback', '$life', '$cookie', '$schema', '$memory-store', '$app:update'];
    await user.get(`/plain/set?${names.map((name) => `${name}=${name}`).join('&')}`);
    expect(await read(user, '/plain/')).toMatchObject(Object.fromEntries(names.map((name) => [name, name])));
  });

  test('keeps types, and changes inside a Map, under @fastify/session', async () => {
    const user = new Client(cluster.url);
    for (const size of [2, 3, 4]) expect(await read(user, '/fastify/map')).toEqual({ size, year: 1970 });
  });

  test.each(['eager', 'uuid'])(
    'keeps the changes of overlapping requests, and revives no ended session: %s',
    async (kind) => {
      const user = await userAt('n1', kind);
      const overlap = async (query: string, meanwhile: string) => {
        const headers = { cookie: user.cookieHeader };
        const slow = user.get(`/${kind}/hold?key=one&${query}`);
        const isHeld = async (action: string) =>
          (await fetchOnce(`${cluster.url}/${kind}/${action}?key=one`, { headers })).json<boolean>();
        await waitUntil(() => isHeld('holds'));
        await user.get(`/${kind}/${meanwhile}`);
        await isHeld('release');
        return (await slow).status;
      };
      expect(await overlap('slow=1', 'set?fast=1')).toBe(200);
      expect(await read(user, `/${kind}/`)).toMatchObject({ slow: '1', fast: '1' });
      expect(await overlap('late=1', 'logout')).toBe(200);
      expect(await read(user, `/${kind}/`)).not.toHaveProperty('slow');
    },
  );

  test('serves two sessions of one user that began on different nodes, each to its own middleware', async () => {
    const [user, other] = [await userAt('n1', 'shop'), await userAt('n2', 'blog')];
    user.cookies.set('blog', other.cookies.get('blog') ?? '');
    for (const count of [2, 3])
      for (const kind of ['shop', 'blog']) expect(await read(user, `/${kind}/count`)).toMatchObject({ count });
    // Both have the same secret, so the signature does not tell them apart.
    user.cookies.set('blog', user.cookies.get('shop') ?? '');
    expect((await read(user, '/blog/count')).count).toBe(1);
    expect((await read(user, '/shop/count')).count).toBe(4);
  });

  test.each(['admin', 'lru', 'uuid'])('reaches the sessions of all nodes through its store: %s', async (kind) => {
    const admin = new Client(cluster.url);
    const store = async (call: string) => (await admin.get(`/${kind}/store/${call}`)).json<unknown>();
    const bystander = await userAt('n1', 'plain');
    const users = [await userAt('n1', kind), await userAt('n2', kind)];
    await store('clear');
    expect(await store('length')).toBe(0);
    const sids = await Promise.all(users.map(async (user) => (await read(user, `/${kind}/count`)).sid));
    expect(await store('all')).toEqual(
      Object.fromEntries(sids.map((sid) => [sid, { cookie: expect.objectContaining({ path: `/${kind}` }), count: 1 }])),
    );
    for (const [at, user] of users.entries()) {
      await store(`set?sid=${sids[at]}&user=bob`);
      expect(await store(`get?sid=${sids[at]}`)).toMatchObject({ user: 'bob' });
      expect(await read(user, `/${kind}/`)).toMatchObject({ user: 'bob' });
      await store(`destroy?sid=${sids[at]}`);
      expect(await read(user, `/${kind}/`)).not.toHaveProperty('user');
    }
    expect((await read(bystander, '/plain/')).count).toBe(1);
  });

  test('is found by its cookie in the commands', async () => {
    const user = await userAt('n1', 'plain');
    const cookie = `connect.sid=${user.cookies.get('connect.sid')}`;
    expect(await operate(cluster, 'why', cookie)).toContain('n1');
    await operate(cluster, 'move', cookie, '--to', 'n2');
    expect(await read(user, '/plain/')).toMatchObject({ node: 'n2', count: 1 });
    await operate(cluster, 'move', cookie, '--to', 'home');
  });

  test.each(['polling', 'websocket'])('shares a session with socket.io over %s', async (transport) => {
    const user = await userAt('n2', 'chat');
    const socket = io(cluster.url, { transports: [transport], extraHeaders: { cookie: user.cookieHeader } });
    try {
      expect(await socket.emitWithAck('count')).toBe(2);
      expect((await read(user, '/chat/count')).count).toBe(3);
      expect(await socket.emitWithAck('count')).toBe(4);
      expect((await read(user, '/chat/')).count).toBe(4);
    } finally {
      socket.close();
    }
  });

  test('keeps its users over the kill of all workers, a restart, a deploy, and a stop and start', async () => {
    const click = await signIn(cluster.url);
    const streamer = await userAt('n1', 'plain');
    expect((await streamer.get('/plain/stream')).body).toBe('ok');
    await killAll(cluster);
    await click(cluster.url);
    expect(await read(streamer, '/plain/')).toMatchObject({ streamed: true });
    await operate(cluster, 'restart');
    await click(cluster.url);
    await operate(cluster, 'deploy', app, '--over', '0s');
    await click(cluster.url);
    expect(cluster.output()).not.toMatch(/of its own|Warning/);
    await cluster.stop();
    cluster = await startClusterForFile({ app, nodes: 1, folder: cluster.folder });
    await click(cluster.url);
    await cluster.stop();
  });

  test('keeps its users in Redis for their maxAge, the day of memorystore, or 14 days, also for a cluster that has never seen them', async () => {
    const redis = await startRedis();
    try {
      const flags = ['--store', `redis://127.0.0.1:${redis.port}`];
      const first = await startClusterForFile({ app, nodes: 2, flags });
      const click = await signIn(first.url);
      await click(first.url);
      const client = await createClient({ url: flags[1] as string }).connect();
      const days = await Promise.all(
        (await client.keys('limpet:{*')).map(async (key) => Math.round((await client.ttl(key)) / 86_400)),
      );
      client.destroy();
      expect([...new Set(days)].filter((left) => left > 0).sort()).toEqual([1, 14, 30]);
      await first.stop();
      const second = await startClusterForFile({ app, nodes: 1, flags, folder: first.folder });
      await click(second.url);
      await second.stop();
    } finally {
      await redis.stop();
    }
  });
});
