import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, readlinkSync, statSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { clockZeroNow } from '@limpet/transport';
import { Redis } from 'ioredis';
import { describe, expect, test } from 'vitest';
import { startMemcached, startRedis } from '../../packages/session/testing/server.ts';
import { forTest } from '../stores/servers.ts';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { eventOf } from '../support/full-stop.ts';

type Cookies = Readonly<Record<string, string>>;

type Stored = (...path: string[]) => string;

const storedBy =
  (commit: string): Stored =>
  (...path) =>
    join(fileURLToPath(new URL(`../fixtures/stored-${commit}`, import.meta.url)), ...path);
const readJson = (file: string) => JSON.parse(readFileSync(file, 'utf8'));

/** A project folder with the keys, and with the run directory of this fixture if it has one. */
function folderOf(stored: Stored, name: string): string {
  const folder = temporaryFolder();
  const runDir = join(folder, '.limpet');
  mkdirSync(runDir, { mode: 0o700 });
  if (existsSync(stored(name, 'run'))) cpSync(stored(name, 'run'), runDir, { recursive: true });
  writeFileSync(join(runDir, 'keys'), readFileSync(stored('keys')), { mode: 0o600 });
  return folder;
}

/** Puts the killed cluster's log into shared memory, as if the cluster had just run in `folder` on this machine. */
function restoreLog(stored: Stored, folder: string): void {
  const log = `/dev/shm/limpet-log-${randomBytes(8).toString('hex')}`;
  const namespaces = ['mnt', 'pid'].map((kind) => readlinkSync(`/proc/self/ns/${kind}`));
  const files = ['cluster', 'options', 'processes', 'session-log'].map((name) =>
    join(folder, '.limpet', `${name}.json`),
  );
  cpSync(stored('killed', 'log'), log, { recursive: true });
  chmodSync(log, 0o700);
  for (const file of [join(log, 'owner.json'), ...files]) {
    const text = readFileSync(file, 'utf8')
      .replaceAll('/srv/shop', folder)
      .replace(/\/dev\/shm\/[\w-]+/, log)
      .replace('BOOT', readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim())
      .replace('CONTAINER', [hostname(), statSync('/').dev, ...namespaces].join(' '))
      .replace(/(?<="clockZeroMs":)[\d.]+/, String(clockZeroNow()));
    writeFileSync(file, text);
  }
}

function clientOf({ url }: SpawnedCluster, cookies: Cookies): Client {
  const client = new Client(url);
  for (const [cookie, value] of Object.entries(cookies)) client.cookies.set(cookie, value);
  return client;
}

/** Starts a Redis with the hashes of the fixture, and returns the flags for it. */
async function restoreRedis(stored: Stored): Promise<string[]> {
  const { port } = await forTest(startRedis());
  const redis = new Redis(port, '127.0.0.1');
  for (const [key, fields] of Object.entries<Cookies>(readJson(stored('redis', 'hashes.json')))) {
    for (const [field, value] of Object.entries(fields)) await redis.hset(key, field, Buffer.from(value, 'base64'));
  }
  await redis.quit();
  return ['--store', `redis://127.0.0.1:${port}`];
}

describe('the sessions that an earlier release has stored', () => {
  const stored = storedBy('ec1c2bc4');

  async function expectUsers(cluster: SpawnedCluster, name: string): Promise<void> {
    const users: { ada: Cookies; destroyed: Cookies; counters: Cookies[] } = readJson(stored(name, 'cookies.json'));
    const ada = clientOf(cluster, users.ada);
    expect((await ada.get('/types')).json()).toEqual({ changed: [], of: 12 });
    // A sealed cookie stores no responses, and cannot be revoked.
    if (name !== 'sealed') {
      const headers = { 'Idempotency-Key': '"8e03978e-40d5-43dd-bc93-6894a57f9324"' };
      expect((await ada.post('/api/counter', '', { headers })).json().count).toBe(1);
      expect((await clientOf(cluster, users.destroyed).get('/api/me')).json().name).toBe(null);
    }
    expect((await ada.get('/api/me')).json()).toMatchObject({ name: 'Ada', count: 2 });
    const counts = await Promise.all(
      users.counters.map(async (one) => (await clientOf(cluster, one).post('/api/counter')).json().count),
    );
    expect(counts).toEqual([2, 3, 4, 5, 6, 7]);
  }

  test.each(['saved', 'killed'])('opens from the log of a %s cluster', async (name) => {
    const folder = folderOf(stored, name);
    if (name === 'killed') restoreLog(stored, folder);
    const cluster = await startCluster({ folder, nodes: 2 });
    expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ sessions: 7, expired: 0, unverified: 0, missing: 0 });
    await expectUsers(cluster, name);
  });

  test('opens from sealed cookies', async () => {
    await expectUsers(
      await startCluster({ folder: folderOf(stored, 'sealed'), nodes: 1, flags: ['--store', 'sealed'] }),
      'sealed',
    );
  });

  test('opens from Redis', async () => {
    const flags = await restoreRedis(stored);
    await expectUsers(await startCluster({ folder: folderOf(stored, 'redis'), nodes: 1, flags }), 'redis');
  });

  test('opens from memcached', async () => {
    const { port } = await forTest(startMemcached());
    const socket = connect(port, '127.0.0.1');
    const items = Object.entries<{ flags: number; value: string }>(readJson(stored('memcached', 'items.json')));
    for (const [key, { flags, value }] of items) {
      const bytes = Buffer.from(value, 'base64');
      socket.write(`set ${key} ${flags} 0 ${bytes.length}\r\n${bytes.toString('latin1')}\r\n`, 'latin1');
      expect(String(await once(socket, 'data'))).toBe('STORED\r\n');
    }
    socket.destroy();
    const flags = ['--store', `memcached://127.0.0.1:${port}`];
    await expectUsers(await startCluster({ folder: folderOf(stored, 'memcached'), nodes: 1, flags }), 'memcached');
  });
});

describe('the adopted sessions that an earlier release has stored', () => {
  const stored = storedBy('6861805b');
  const app = fileURLToPath(new URL('../apps/sessions/unchanged.cjs', import.meta.url));

  test.each(['saved', 'killed', 'redis'])('open whole, and can be changed and ended: %s', async (name) => {
    const folder = folderOf(stored, name);
    if (name === 'killed') restoreLog(stored, folder);
    const cluster = await startCluster({
      app,
      folder,
      nodes: 2,
      flags: name === 'redis' ? await restoreRedis(stored) : [],
    });
    const users = Object.entries<{ ada: Cookies; destroyed: Cookies }>(readJson(stored(name, 'cookies.json')));
    for (const [kind, cookies] of users) {
      const ada = clientOf(cluster, cookies.ada);
      const isFastify = kind.startsWith('fastify');
      const more = isFastify ? {} : { update: 'reserved', list: ['a', 'b'] };
      expect([kind, (await ada.get(`/${kind}/`)).json()]).toMatchObject([kind, { user: 'ada', count: 2, ...more }]);
      if (isFastify) expect((await ada.get(`/${kind}/map`)).json()).toEqual({ size: 3, year: 1970 });
      expect((await ada.get(`/${kind}/count`)).json().count).toBe(3);
      await ada.get(`/${kind}/logout`);
      for (const ended of [cookies.ada, cookies.destroyed])
        expect((await clientOf(cluster, ended).get(`/${kind}/`)).json()).not.toHaveProperty('user');
    }
    const record = await new Client(cluster.url).get('/admin/store/get?sid=record-507f1f77bcf86cd799439011');
    expect(record.json()).toEqual({ cookie: {}, user: 'cy' });
  });
});
