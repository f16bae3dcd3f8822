import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { connect } from 'node:net';
import { hostname, tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { Repository } from '@limpet/core';
import { clockZeroNow } from '@limpet/system';
import { Redis } from 'ioredis';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { startMemcached, startRedis, type TestServer } from '../../../packages/session/testing/server.ts';
import { readJobs } from '../../../packages/supervisor/src/run-directory/job-file.ts';
import { runDirectoryAt } from '../../../packages/supervisor/src/run-directory/run-directory.ts';
import {
  readLastRepository,
  writeLastRepository,
} from '../../../packages/supervisor/src/session-log/last-repository.ts';
import { readDesiredState } from '../../../packages/supervisor/src/settings/desired-state-file.ts';
import { loadKeys } from '../../../packages/supervisor/src/settings/keys.ts';
import { Client } from '../../support/client.ts';
import {
  counterApp,
  endClusters,
  type SpawnedCluster,
  startCluster,
  startClusterForFile,
  temporaryFolder,
} from '../../support/cluster.ts';
import { eventOf } from '../../support/full-stop.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { startWithoutLimpet } from '../stores/account-machines.ts';
import { forTest } from '../stores/servers.ts';

// Each cluster would otherwise compile its app anew, for a cache in its own run directory.
beforeAll(() => {
  const cache = mkdtempSync(join(tmpdir(), 'limpet-test-'));
  vi.stubEnv('NODE_COMPILE_CACHE', cache);
  return () => rmSync(cache, { recursive: true, force: true, maxRetries: 5 });
});

type Cookies = Readonly<Record<string, string>>;

interface StoredUsers {
  readonly ada: Cookies;
  readonly destroyed: Cookies;
  /** A visitor who has made only one GET. */
  readonly provisional?: Cookies;
}

type Stored = (...path: string[]) => string;

const storedBy =
  (name: string): Stored =>
  (...path) =>
    join(fileURLToPath(new URL(`../../fixtures/stored-${name}`, import.meta.url)), ...path);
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
  // `owner.json` comes last. Any cluster that starts or stops deletes a log of this machine that its run directory does not name.
  for (const file of [...files, join(log, 'owner.json')]) {
    const text = readFileSync(file, 'utf8')
      .replaceAll('/srv/shop', folder)
      .replace(/\/dev\/shm\/[\w-]+/, log)
      .replace('BOOT', readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim())
      .replace('CONTAINER', [hostname(), statSync('/').dev, ...namespaces].join(' '))
      .replace(/(?<="clockZeroMs":)[\d.]+/, String(clockZeroNow()));
    writeFileSync(file, text);
  }
}

function clientOf({ url }: Pick<SpawnedCluster, 'url'>, cookies: Cookies): Client {
  const client = new Client(url);
  for (const [cookie, value] of Object.entries(cookies)) client.cookies.set(cookie, value);
  return client;
}

/** Starts a Redis with the keys of the fixture, and returns the flags for it. */
async function restoreRedis(stored: Stored, name = 'redis'): Promise<[flag: string, url: string]> {
  const { port } = await forTest(startRedis());
  const redis = new Redis(port, '127.0.0.1');
  for (const [key, fields] of Object.entries<Cookies>(readJson(stored(name, 'hashes.json')))) {
    for (const [field, value] of Object.entries(fields)) await redis.hset(key, field, Buffer.from(value, 'base64'));
  }
  const strings: Cookies = existsSync(stored(name, 'strings.json')) ? readJson(stored(name, 'strings.json')) : {};
  for (const [key, value] of Object.entries(strings)) await redis.set(key, value, 'PX', 3_600_000);
  await redis.quit();
  return ['--store', `redis://127.0.0.1:${port}`];
}

type Place = 'saved' | 'killed' | 'redis' | 'memcached' | 'sealed';
type Fixture = readonly [release: string, folder: string, places: readonly Place[]];

/** A release is listed only with the places in which it wrote a new form. See test/fixtures/README.md. */
const ownSessions: readonly Fixture[] = [
  ['0.1.0', 'ec1c2bc4', ['saved', 'killed', 'redis', 'memcached', 'sealed']],
  ['0.2.0', '41f231de/own', ['saved', 'killed', 'redis']],
  ['0.6.0', '74a0382d/own', ['saved', 'killed', 'memcached']],
  ['0.8.0', '0ed69b3b/own', ['memcached']],
  ['0.9.0', 'eecf9c2f/own', ['killed']],
  ['0.10.0', 'f2c3ccb0/own', ['killed']],
  ['1.0.0', '0869cfcc/own', ['killed']],
  ['3.0.0', 'fa1bc10e/own', ['killed', 'memcached']],
];
const adoptedSessions: readonly Fixture[] = [
  ['0.1.0', '6861805b', ['saved', 'killed', 'redis']],
  ['0.2.0', '41f231de/adopted', ['saved', 'killed', 'redis']],
  ['0.6.0', '74a0382d/adopted', ['saved', 'killed', 'redis']],
  ['2.0.0', '83693867/adopted', ['saved', 'killed']],
  ['4.0.0', '841274b9/adopted', ['saved', 'killed', 'redis']],
];

/** One test case for each fixture and each of the `wanted` places that it has. */
const casesOf = (fixtures: readonly Fixture[], ...wanted: Place[]) =>
  fixtures.flatMap(([release, folder, places]) =>
    places.filter((place) => wanted.includes(place)).map((place) => [release, place, storedBy(folder)] as const),
  );

/** Each release that has stored a cluster has a killed one. Two nodes open that, to show that its cookies are routed. */
const nodesFor = (place: Place): number => (place === 'killed' ? 2 : 1);

async function expectOwnUsers(cluster: SpawnedCluster, stored: Stored, name: string): Promise<void> {
  const users: StoredUsers & { counters: Cookies[] } = readJson(stored(name, 'cookies.json'));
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
  if (users.provisional)
    expect((await clientOf(cluster, users.provisional).get('/long-poll?ms=0')).json().polls).toBe(2);
}

describe("Limpet's own sessions", () => {
  test.each(casesOf(ownSessions, 'saved', 'killed'))('of %s open from a %s cluster', async (_, name, stored) => {
    const folder = folderOf(stored, name);
    if (name === 'killed') restoreLog(stored, folder);
    const cluster = await startCluster({ folder, nodes: nodesFor(name) });
    const sessions = readJson(stored(name, 'cookies.json')).provisional ? 8 : 7;
    expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ sessions, expired: 0, unverified: 0, missing: 0 });
    await expectOwnUsers(cluster, stored, name);
  });

  test.each(casesOf(ownSessions, 'redis'))('of %s open from Redis', async (_, name, stored) => {
    const flags = await restoreRedis(stored);
    await expectOwnUsers(await startCluster({ folder: folderOf(stored, name), nodes: 1, flags }), stored, name);
  });
});

describe('adopted sessions', () => {
  const app = fileURLToPath(new URL('../../apps/sessions/unchanged.cjs', import.meta.url));
  const cases = casesOf(adoptedSessions, 'saved', 'killed', 'redis');

  test.each(cases)('of %s open whole, and can be changed and ended: %s', async (_, name, stored) => {
    const folder = folderOf(stored, name);
    if (name === 'killed') restoreLog(stored, folder);
    const cluster = await startCluster({
      app,
      folder,
      nodes: nodesFor(name),
      flags: name === 'redis' ? await restoreRedis(stored) : [],
    });
    if (name !== 'redis') expect(eventOf(cluster, 'sessions-loaded')).toMatchObject({ unverified: 0, missing: 0 });
    const users = Object.entries<StoredUsers>(readJson(stored(name, 'cookies.json')));
    for (const [kind, cookies] of users) {
      const ada = clientOf(cluster, cookies.ada);
      const isFastify = kind.startsWith('fastify');
      const more = isFastify ? {} : { update: 'reserved', list: ['a', 'b'] };
      expect([kind, (await ada.get(`/${kind}/`)).json()]).toMatchObject([kind, { user: 'ada', count: 2, ...more }]);
      if (isFastify) expect((await ada.get(`/${kind}/map`)).json()).toEqual({ size: 3, year: 1970 });
      expect((await ada.get(`/${kind}/count`)).json().count).toBe(3);
      if (cookies.provisional)
        expect((await clientOf(cluster, cookies.provisional).get(`/${kind}/count`)).json().count).toBe(2);
      await ada.get(`/${kind}/logout`);
      for (const ended of [cookies.ada, cookies.destroyed])
        expect((await clientOf(cluster, ended).get(`/${kind}/`)).json()).not.toHaveProperty('user');
    }
    const record = await new Client(cluster.url).get('/admin/store/get?sid=record-507f1f77bcf86cd799439011');
    expect(record.json()).toEqual({ cookie: {}, user: 'cy' });
  });

  test.each(casesOf(adoptedSessions, 'saved'))(
    'of %s wait on one node for the flag that the start names',
    async (_, name, stored) => {
      const cluster = await startCluster({ app, folder: folderOf(stored, name), nodes: 'default' });
      for (const [kind, { ada }] of Object.entries<StoredUsers>(readJson(stored(name, 'cookies.json'))))
        expect((await clientOf(cluster, ada).get(`/${kind}/`)).json(), kind).not.toHaveProperty('user');
      expect(cluster.output()).toMatch(/stay stored.*--adopt-sessions on/);
    },
  );
});

describe('the sessions that Limpet 0.2.0 has stored for an app with several stores', () => {
  const stored = storedBy('41f231de/stores');
  const adopt = ['--adopt-sessions', 'on'];
  const app = fileURLToPath(new URL('../../apps/sessions/several-stores.cjs', import.meta.url));

  /** Expects that the users with these names, and no others, are signed in at each store, and at no other store. */
  async function expectUsers(cluster: SpawnedCluster, name: string, expected: readonly string[]): Promise<void> {
    const stores: Record<string, Record<string, Cookies>> = readJson(stored(name, 'cookies.json'));
    const askAt = async (store: string, users: Record<string, Cookies> = {}): Promise<string[]> => {
      const responses = Object.values(users).map((cookies) => clientOf(cluster, cookies).get(`/${store}/me`));
      return (await Promise.all(responses)).map(({ body }) => body).filter((user) => user !== 'nobody');
    };
    // Both shops use the same cookie name and the same secret.
    expect(await askAt('shops/b', stores['shops/a'])).toEqual([]);
    for (const [store, users] of Object.entries(stores)) {
      expect([store, await askAt(store, users)]).toEqual([store, expected]);
      if (store === 'own') continue;
      const listed = (await new Client(cluster.url).get(`/${store}/all`)).json();
      expect([store, Object.values(listed).sort()]).toEqual([store, expected]);
    }
  }

  /** Checks that the encrypted URL in `former-store.json` opens, and replaces it by that of the test's Redis. */
  function replaceFormerUrl(folder: string, url: string): void {
    const file = join(folder, '.limpet', 'former-store.json');
    const { macKeys } = loadKeys(null, join(folder, '.limpet', 'keys'));
    const fields = readJson(file);
    expect(readLastRepository(file, macKeys)?.repository.reveal()).toBe('redis://127.0.0.1:24710');
    writeLastRepository(
      file,
      { repository: Repository.parse(url) as Repository, newestIn: 'log', copies: {} },
      macKeys,
    );
    writeFileSync(file, JSON.stringify({ ...fields, url: readJson(file).url }));
  }

  test('open in their own stores, in the release that was deployed and not rolled back', async () => {
    const folder = folderOf(stored, 'deployed');
    const desiredFile = join(folder, '.limpet', 'wishes.json');
    writeFileSync(desiredFile, readFileSync(desiredFile, 'utf8').replaceAll('/srv/shop', folder));
    for (const release of ['2', '3']) {
      mkdirSync(join(folder, 'releases', release), { recursive: true });
      const text = `require(${JSON.stringify(app)}).get('/release', (_, res) => res.send('${release}'));`;
      writeFileSync(join(folder, 'releases', release, 'app.cjs'), text);
    }
    symlinkSync(join(folder, 'releases', '3'), join(folder, 'current'));
    const flags = ['--keep-deploy', ...adopt];
    const cluster = await startCluster({ folder, app: 'current/app.cjs', nodes: 'default', flags });
    expect((await new Client(cluster.url).get('/release')).body).toBe('2');
    await expectUsers(cluster, 'deployed', ['ann', 'cy']);
  });

  test('return from the Redis to which the cluster has moved, at a start without that Redis', async () => {
    const folder = folderOf(stored, 'in-redis');
    const [, url] = await restoreRedis(stored, 'in-redis');
    replaceFormerUrl(folder, url);
    // A start that adopts nothing keeps them.
    await (await startCluster({ folder, app, nodes: 'default' })).stop();
    const cluster = await startCluster({ folder, app, nodes: 'default', flags: adopt });
    await expectUsers(cluster, 'in-redis', ['ann', 'bob', 'cy']);
  });

  test('move to the Redis that the cluster has left, with the changes and sign-outs that Redis has missed', async () => {
    const folder = folderOf(stored, 'back-from-redis');
    const flags = await restoreRedis(stored, 'back-from-redis');
    replaceFormerUrl(folder, flags[1]);
    await expectUsers(await startCluster({ folder, app, nodes: 1, flags }), 'back-from-redis', ['anne', 'cy', 'dan']);
  });
});

describe('the sessions that Limpet 0.3.0 has shared with connect-redis', () => {
  const stored = storedBy('8793bb1c');
  const app = fileURLToPath(new URL('../stores/apps/account-app.cjs', import.meta.url));

  test('open whole, are still shared, and can all be ended', async () => {
    const flags = await restoreRedis(stored, 'shared');
    const [cluster, other] = await Promise.all([
      startCluster({ folder: folderOf(stored, 'shared'), app, nodes: 1, flags }),
      startWithoutLimpet({ CONNECT_REDIS: flags[1] }),
    ]);
    const users = Object.values<Cookies>(readJson(stored('shared', 'cookies.json')));
    const clickAt = (machine: { url: string }): Promise<string[]> =>
      Promise.all(users.map(async (cookies) => (await clientOf(machine, cookies).get('/click')).body));
    expect(await clickAt(cluster)).toEqual(['ann 2', 'bob 2', 'nobody']);
    expect(await clickAt(other)).toEqual(['ann 3', 'bob 3', 'nobody']);
    await new Client(cluster.url).get('/clear');
    expect(await clickAt(other)).toEqual(['nobody', 'nobody', 'nobody']);
  });
});

describe('the jobs that Limpet 3.0.0 has stored', () => {
  const stored = storedBy('fa1bc10e/jobs');

  test.each(['saved', 'killed'])(
    'keep their last results, and only the one without a schedule starts: %s',
    async (name) => {
      const folder = folderOf(stored, name);
      const { jobs } = readJson(stored(name, 'run', 'jobs.json'));
      const flags = jobs.flatMap(({ line }: { line: string }) => ['--job', line]);
      const cluster = await startCluster({ folder, nodes: 2, flags });
      await waitUntil(() => existsSync(join(folder, 'worker.txt')));
      const shown = (await cluster.status()).jobs;
      expect(shown).toMatchObject([
        { id: 'j1', schedule: null, state: 'running' },
        { id: 'j2', schedule: '0 0 29 2 *', state: 'waiting', lastEnd: jobs[1].lastEnd },
      ]);
      await cluster.stop();
      expect([readFileSync(join(folder, 'worker.txt'), 'utf8'), existsSync(join(folder, 'report.txt'))]).toEqual([
        'started\n',
        false,
      ]);
    },
  );
});

describe('the run directories of the two sites that Limpet 4.0.0 has installed', () => {
  const stored = storedBy('841274b9/sites');

  /** A project folder with the run directory of this site. */
  function folderOfSite(name: string): string {
    const folder = temporaryFolder();
    const runDir = join(folder, '.limpet');
    mkdirSync(runDir, { mode: 0o700 });
    for (const file of readdirSync(stored('var/lib', name, 'limpet'))) {
      const text = readFileSync(stored('var/lib', name, 'limpet', file), 'utf8');
      writeFileSync(join(runDir, file), text.replaceAll(`/var/lib/${name}`, folder), { mode: 0o600 });
    }
    return folder;
  }

  const jobFlagsOf = (name: string): string[] =>
    readJson(stored('etc/limpet', `${name}.service.json`)).start.flags['--job'].map((line: string) => `--job=${line}`);

  test("keep the pushed release, and each named job's state and last result, although the site did not stop", async () => {
    const folder = folderOfSite('books');
    const [{ folder: release }] = readJson(join(folder, '.limpet', 'wishes.json')).versions;
    for (const path of [release, join(folder, 'uploads')]) mkdirSync(path, { recursive: true });
    writeFileSync(join(release, 'app.mjs'), `import ${JSON.stringify(counterApp)};`);
    symlinkSync(release, join(folder, 'current'));
    const flags = ['--keep-deploy', ...jobFlagsOf('books')];
    const cluster = await startCluster({ folder, app: 'current/app.mjs', nodes: 1, flags });
    await waitUntil(() => existsSync(join(folder, 'uploads', 'worker')));
    const { jobs } = readJson(stored('var/lib/books/limpet/jobs.json'));
    expect(await cluster.status()).toMatchObject({
      versions: [{ name: 'v2' }],
      jobs: [
        { id: 'export', state: 'drained', lastEnd: jobs[0].lastEnd },
        { id: 'report', state: 'waiting', lastEnd: jobs[1].lastEnd },
        { id: 'worker', state: 'running' },
      ],
    });
    await cluster.stop();
    expect(readdirSync(join(folder, 'uploads'))).toEqual(['worker']);
  });

  test('keep the name and the last result of an unnamed job after a stop', async () => {
    const cluster = await startCluster({ folder: folderOfSite('wiki'), nodes: 1, flags: jobFlagsOf('wiki') });
    await waitUntil(async () => (await cluster.status()).jobs?.[0]?.state === 'running');
    const [{ lastEnd }] = readJson(stored('var/lib/wiki/limpet/jobs.json')).jobs;
    expect((await cluster.status()).jobs).toMatchObject([{ id: 'j1', lastEnd }]);
  });
});

test('the run directory of a site of 5.0.0 keeps the app of its configuration file, and a drained job that its release lacks', () => {
  const run = runDirectoryAt(storedBy('1bd42a9a')('sites/var/lib/notes/limpet'));
  expect(readDesiredState(join(run.path, 'wishes.json'))?.versions).toMatchObject([
    { name: 'v2', program: { file: expect.stringMatching(/second\.js$/), isOfConfig: true } },
  ]);
  expect(readJobs(run)).toMatchObject({ jobs: [{ name: 'worker' }], absentDrained: ['export: exec sleep 1d'] });
});

// This comes last, because a shared cluster keeps those of all later tests running.
describe('a cluster with the secrets of all releases', () => {
  let memcached: TestServer;
  let withCookies: SpawnedCluster;
  let withMemcached: SpawnedCluster;

  function startWithStore(store: string): Promise<SpawnedCluster> {
    const folder = temporaryFolder();
    const secrets = ownSessions.map(([, name]) => readFileSync(storedBy(name)('keys'), 'utf8').trim());
    writeFileSync(join(folder, 'keys'), secrets.toReversed().join('\n'), { mode: 0o600 });
    return startClusterForFile({ folder, nodes: 1, flags: ['--secret-file', 'keys', '--store', store] });
  }

  async function restoreItems(stored: Stored): Promise<void> {
    const socket = connect(memcached.port, '127.0.0.1');
    const items = Object.entries<{ flags: number; value: string }>(readJson(stored('memcached', 'items.json')));
    for (const [key, { flags, value }] of items) {
      const bytes = Buffer.from(value, 'base64');
      socket.write(`add ${key} ${flags} 0 ${bytes.length}\r\n${bytes.toString('latin1')}\r\n`, 'latin1');
      expect(String(await once(socket, 'data'))).toBe('STORED\r\n');
    }
    socket.destroy();
  }

  beforeAll(async () => {
    memcached = await startMemcached();
    for (const [, , stored] of casesOf(ownSessions, 'memcached')) await restoreItems(stored);
    withCookies = await startWithStore('sealed');
    withMemcached = await startWithStore(`memcached://127.0.0.1:${memcached.port}`);
  });
  afterAll(async () => {
    endClusters();
    await memcached.stop();
  });

  test.each(casesOf(ownSessions, 'sealed'))('opens the sealed cookies of %s', async (_, name, stored) => {
    await expectOwnUsers(withCookies, stored, name);
  });

  test.each(casesOf(ownSessions, 'memcached'))('opens the sessions of %s in memcached', async (_, name, stored) => {
    await expectOwnUsers(withMemcached, stored, name);
  });
});
