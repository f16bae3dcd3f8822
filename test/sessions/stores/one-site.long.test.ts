import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { io } from 'socket.io-client';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startRedisCluster, startRedisWithSentinels } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { killAll } from '../../support/processes.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { forTest, urlOf, writeClientModule } from './servers.ts';

function writeRelease(name: string): string {
  const file = join(temporaryFolder(), 'app.mjs');
  const app = new URL('./apps/site-app.mjs', import.meta.url);
  writeFileSync(file, `globalThis.release = '${name}';\nawait import('${app}');\n`);
  return file;
}

function startMachine(store: string, flags: readonly string[], { release = 'old', key = 'shop', nodes = 1 } = {}) {
  const keys = join(temporaryFolder(), 'keys');
  writeFileSync(keys, `the session key of all machines of this ${key}\n`, { mode: 0o600 });
  const app = writeRelease(release);
  return startCluster({ app, nodes, flags: ['--secret-file', keys, ...flags], env: { LIMPET_STORE: store } });
}

const all = ['--all-machines'];
const get = async ({ url }: SpawnedCluster, path: string): Promise<unknown> =>
  JSON.parse((await fetchOnce(url + path)).body || 'null');
const knows = (machine: SpawnedCluster, peers: number) =>
  waitUntil(async () => (await get(machine, '/peers')) === peers, { what: `${peers} peers` });

async function connect({ url }: SpawnedCluster) {
  const socket = io(url, { transports: ['websocket'], forceNew: true, reconnection: false });
  onTestFinished(() => void socket.close());
  const lines: string[] = [];
  socket.on('line', (line) => lines.push(line)).on('question', (reply) => reply('yes'));
  await waitUntil(() => socket.connected);
  return { socket, lines };
}

describe.skipIf(!hasProgram('redis-server'))('messages and jobs of several machines', () => {
  const stores = {
    'one server': async () => urlOf(await forTest(startRedis())),
    Sentinels: async () => (await forTest(startRedisWithSentinels())).url,
    'a Cluster': async () => (await forTest(startRedisCluster())).url,
    'a client of ioredis': async () => {
      const redis = await forTest(startRedis());
      return writeClientModule(redis, 'ioredis', `new library({ port: ${redis.port}, keyPrefix: 'shop:' })`);
    },
  };

  test.each(Object.entries(stores))('reach the other machine once and in order through %s', async (_, start) => {
    const store = await start();
    const [a, b] = [await startMachine(store, all), await startMachine(store, all)];
    await Promise.all([knows(a, 1), knows(b, 1)]);
    const clients = [await connect(a), await connect(b)];
    await get(a, '/publish?count=500');
    await get(a, '/emit?text=hello');
    expect(await get(a, '/sockets')).toBe(2);
    expect(await get(a, '/acks')).toEqual(['yes', 'yes']);
    for (const machine of [a, b]) expect(await get(machine, '/heard')).toEqual([...Array(500).keys()]);
    for (const { lines } of clients) expect(lines).toEqual(['hello']);
    for (const name of ['a', '{}', 'b c']) {
      const claims = await Promise.all([a, b].map((machine) => get(machine, `/job?name=${name}&holdMs=600000`)));
      expect(claims.sort()).toEqual([false, true]);
    }
    expect(a.output() + b.output()).not.toMatch(/other machine/);
  });

  test('stay within their app, and do not wait for a machine that has died', async () => {
    const store = urlOf(await forTest(startRedis()));
    const [a, b] = [await startMachine(store, all), await startMachine(store, all)];
    const others = [await startMachine(store, all, { key: 'blog' }), await startMachine(`${store}?prefix=test:`, all)];
    await knows(a, 1);
    await get(a, '/publish?count=1');
    await waitUntil(async () => String(await get(b, '/heard')) === '0');
    for (const machine of [b, ...others]) expect(await get(machine, '/job?name=mail&holdMs=2000')).toBe(true);
    for (const other of others) expect([await get(other, '/heard'), await get(other, '/peers')]).toEqual([[], 0]);
    killAll(b.pids());
    await waitUntil(async () => (await fetchOnce(`${a.url}/sockets`)).status === 200);
    await waitUntil(() => get(a, '/job?name=mail&holdMs=2000'), { what: 'the job to move' });
  });

  test('go on after Redis has restarted without its data', async () => {
    const redis = await forTest(startRedis());
    const [a, b] = [await startMachine(urlOf(redis), all), await startMachine(urlOf(redis), all)];
    await knows(a, 1);
    await redis.restart();
    await waitUntil(async () => (await get(a, '/publish?count=1')) ?? String(await get(b, '/heard')) !== '');
  });

  test('let a socket recover the events of another machine on its own machine only', async () => {
    const store = urlOf(await forTest(startRedis()));
    const [a, b] = [await startMachine(store, all), await startMachine(store, all, { nodes: 2 })];
    await knows(a, 2);
    const { socket, lines } = await connect(b);
    await get(a, '/emit?text=first');
    await waitUntil(() => lines.length === 1);
    socket.io.engine.close();
    await waitUntil(async () => (await get(a, '/sockets')) === 0);
    await get(a, '/emit?text=missed');
    socket.connect();
    await waitUntil(() => socket.connected && lines.length === 2);
    expect([socket.recovered, lines]).toEqual([true, ['first', 'missed']]);
    socket.io.engine.close();
    await waitUntil(() => !socket.connected);
    Object.assign(socket.io, { uri: a.url, opts: { ...socket.io.opts, port: new URL(a.url).port } });
    socket.connect();
    await waitUntil(() => socket.connected);
    expect(socket.recovered).toBe(false);
  });

  test('stay on their machine without --all-machines, which says so once when there is another', async () => {
    const store = urlOf(await forTest(startRedis()));
    const warningsOf = (machine: SpawnedCluster) => machine.output().split('reach only this one').length - 1;
    const a = await startMachine(store, [], { nodes: 2 });
    await spanOf(2_500);
    expect(warningsOf(a)).toBe(0);
    const b = await startMachine(store, all);
    await waitUntil(() => warningsOf(a) > 0);
    await get(a, '/publish?count=1');
    await spanOf(2_500);
    expect([warningsOf(a), warningsOf(b), await get(b, '/heard')]).toEqual([1, 0, []]);
  });

  test('refuses --all-machines without Redis', async () => {
    const { code, stderr } = await runLimpet(['start', writeRelease('old'), ...all], { folder: temporaryFolder() });
    expect(code).toBe(2);
    expect(stderr).toContain('pass --store redis');
  });
});

describe.skipIf(!hasProgram('redis-server'))('versions of several machines', () => {
  const page = { headers: { 'sec-fetch-dest': 'document' } };
  const call = { headers: { 'sec-fetch-dest': 'empty' } };
  const releaseAt = async (user: Client, { url }: SpawnedCluster, options = call) =>
    (await user.get(`${url}/release`, options)).body;

  /** Both run `old`, but under different names and version slots. */
  async function startUnequal(flags: readonly string[] = []) {
    const store = urlOf(await forTest(startRedis()));
    const a = await startMachine(store, flags, { release: 'first' });
    await operate(a, 'deploy', writeRelease('old'), '--over', '0s', '--keep-old', '0s');
    return [a, await startMachine(store, flags)] as const;
  }

  async function signIn({ url }: SpawnedCluster, options = page): Promise<Client> {
    const user = new Client(url);
    await user.get('/in', options);
    return user;
  }

  test('gives a canary only its own users, whichever machine has created their sessions', async () => {
    const [a, b] = await startUnequal();
    const usual = await signIn(a);
    const visitor = new Client(a.url);
    await visitor.get('/release');
    await operate(a, 'canary', 'start', writeRelease('red'), '--share', '100', '--name', 'red');
    const red = await signIn(a);
    for (const name of ['blue', 'green']) await operate(b, 'canary', 'start', writeRelease(name), '--share', '0');
    expect([await releaseAt(usual, b), await releaseAt(red, b)]).toEqual(['old ann', 'old ann']);
    expect(await releaseAt(visitor, b)).toBe('old undefined');
    await operate(b, 'canary', 'start', writeRelease('red'), '--share', '1', '--name', 'red');
    const later = await signIn(a);
    expect([await releaseAt(later, b), await releaseAt(later, a)]).toEqual(['red ann', 'red ann']);
    expect(await releaseAt(usual, b)).toBe('old ann');
  });

  test("sends a page's calls to its version on every machine that has it", async () => {
    const [a, b] = await startUnequal(['--keep-old', '1h']);
    const users = [await signIn(a), await signIn(b), new Client(a.url)];
    await users[2]?.get('/release', page);
    const releasesAt = async (machine: SpawnedCluster, options = call) =>
      (await Promise.all(users.map((user) => releaseAt(user, machine, options)))).map((text) => text.split(' ')[0]);
    for (const machine of [a, b]) await operate(machine, 'deploy', writeRelease('new'), '--over', '0s');
    for (const machine of [a, b]) expect(await releasesAt(machine)).toEqual(['old', 'old', 'old']);
    expect(await releasesAt(a, page)).toEqual(['new', 'new', 'new']);
    users.push(await signIn(a));
    for (const machine of [b, a]) expect(await releasesAt(machine)).toEqual(['new', 'new', 'new', 'new']);
    expect(await releaseAt(users[0] as Client, b)).toBe('new ann');
  });
});

describe.skipIf(!hasProgram('redis-server'))('Limpet in front of a machine', () => {
  test('passes its Limpet-Outcome on', async () => {
    const redis = await forTest(startRedis());
    const machine = await startMachine(urlOf(redis), ['--deadline', '2s']);
    const front = await startCluster({ app: null, upstreams: [`a=${machine.url}`] });
    const user = new Client(front.url);
    expect((await user.get('/in')).headers['limpet-outcome']).toBeUndefined();
    await redis.stop();
    await waitUntil(async () => (await user.get(`${machine.url}/release`)).status === 503);
    expect((await user.get('/release')).headers['limpet-outcome']).toBe('not-executed');
  });
});
