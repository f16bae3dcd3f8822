import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client, fetchOnce, type TestResponse } from '../../support/client.ts';
import { type SpawnedClusterOptions, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { waitUntil } from '../../support/wait-until.ts';

const signOutApp = fileURLToPath(new URL('../../apps/cases/sign-out-app.mjs', import.meta.url));

/** A cluster whose session log is on a file system of 8 MB. `fill` fills that to the last block, as another program would. */
async function startOnSmallDisk(options: SpawnedClusterOptions = {}) {
  const disk = join(temporaryFolder(), 'disk');
  mkdirSync(disk);
  // A mount that only the processes of this cluster see.
  const script = 'mount -t tmpfs -o size=8m,mode=700 none "$0" && exec "$@"';
  const through = (command: readonly string[]) => ['unshare', '-Urm', 'sh', '-c', script, disk, ...command];
  const cluster = await startCluster({ nodes: 2, through, flags: ['--session-log', disk], ...options });
  const filler = `/proc/${cluster.supervisor.pid}/root${disk}/filler`;
  return { cluster, fill: () => expect(() => writeFileSync(filler, Buffer.alloc(8 * 1024 ** 2))).toThrow('ENOSPC') };
}

test('refuses changes when sessions fill its file system, loses nothing at a kill, and gains room by sign-outs', async () => {
  const { cluster } = await startOnSmallDisk();
  const name = 'x'.repeat(20_000);
  const users: Client[] = [];
  let refusal: TestResponse | null = null;
  while (refusal === null && users.length < 1_000) {
    const client = new Client(cluster.url);
    const response = await client.post('/login', name);
    if (response.status === 200) users.push(client);
    else refusal = response;
  }
  expect(users.length).toBeGreaterThan(100);
  expect(refusal?.body).toContain('LIMPET_SESSION_LOG_FULL');
  await waitUntil(() => cluster.output().includes('ENOSPC'), { what: 'the line about the full log' });
  await cluster.kill('n1');
  await cluster.settled();
  for (const client of users) expect((await client.get('/api/me')).json().name).toBe(name);
  for (const client of users) expect((await client.post('/logout')).status).toBe(200);
  const signsIn = async () => (await new Client(cluster.url).post('/login', name)).status === 200;
  await waitUntil(signsIn, { what: 'room for a new session' });
});

test('serves reads and sign-outs on a file system that another program has filled, after each node has crashed', async () => {
  const { cluster, fill } = await startOnSmallDisk();
  const users = Array.from({ length: 20 }, () => new Client(cluster.url));
  for (const client of users) await client.post('/login', 'ada');
  fill();
  for (const node of ['n1', 'n2']) {
    await cluster.kill(node);
    await cluster.settled();
    for (const client of users) expect((await client.get('/api/me')).json().name).toBe('ada');
  }
  for (const client of users) expect((await client.post('/logout')).status).toBe(200);
});

test('an unchanged app signs users out on a full file system, also with a change, and they stay out after a kill', async () => {
  const { cluster, fill } = await startOnSmallDisk({ app: signOutApp });
  const paths = Array.from({ length: 5 }, () => ['/logout', '/destroy', '/delete', '/null']).flat();
  const users = paths.map((path) => ({ path, client: new Client(cluster.url), copy: new Client(cluster.url) }));
  const stays = new Client(cluster.url);
  for (const client of [stays, ...users.map((user) => user.client)]) await client.post('/login');
  for (const { client, copy } of users) for (const [name, value] of client.cookies) copy.cookies.set(name, value);
  const namesOfCopies = () => Promise.all(users.map(async ({ copy }) => (await copy.get('/me')).json().user));
  expect(await namesOfCopies()).toEqual(paths.map(() => 'ada'));
  fill();
  await waitUntil(async () => (await stays.post('/count')).status === 503, { what: 'a refused change' });
  for (const { path, client } of users) expect([path, (await client.post(path)).status]).toEqual([path, 200]);
  await cluster.kill('n1');
  await cluster.settled();
  expect(await namesOfCopies()).toEqual(paths.map(() => null));
  expect((await stays.get('/me')).json().user).toBe('ada');
});

test('a client that signs out again and again on a full file system leaves the room for the sign-outs of others', async () => {
  const { cluster, fill } = await startOnSmallDisk({ app: signOutApp });
  const [repeater, ...users] = Array.from({ length: 21 }, () => new Client(cluster.url)) as [Client, ...Client[]];
  for (const client of [repeater, ...users]) await client.post('/login');
  fill();
  await waitUntil(async () => (await repeater.post('/count')).status === 503, { what: 'a refused change' });
  for (let count = 0; count < 400; count += 1) expect((await repeater.post('/logout')).status).toBe(200);
  for (const client of users) {
    const headers = { cookie: client.cookieHeader };
    expect((await client.post('/logout')).status).toBe(200);
    expect((await client.get('/me', { headers })).json().user).toBe(null);
  }
});

test('crawlers that each get a session with a maxAge make room, for new visitors and for sign-ins', async () => {
  const flags = ['--node-sessions', '20'];
  const cluster = await startCluster({ app: signOutApp, nodes: 1, flags, env: { SAVE_UNINITIALIZED: '1' } });
  const users = Array.from({ length: 10 }, () => new Client(cluster.url));
  for (const client of users) {
    for (let crawler = 0; crawler < 10; crawler += 1) expect((await fetchOnce(`${cluster.url}/me`)).status).toBe(200);
    await client.get('/me');
    expect((await client.post('/login')).status).toBe(200);
  }
  for (const client of users) expect((await client.get('/me')).json().user).toBe('ada');
});
