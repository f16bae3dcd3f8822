import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const accountsApp = fileURLToPath(new URL('../apps/cases/accounts-app.mjs', import.meta.url));
const modules = fileURLToPath(new URL('../../node_modules', import.meta.url));

const warningsOf = ({ events }: SpawnedCluster): string[] =>
  events.flatMap(({ event, msg }) => (event === 'warning' ? String(msg) : []));
const linesOf = async (cluster: SpawnedCluster): Promise<string[]> => Reflect.get(await cluster.status(), 'appMemory');
const subjectsOf = async (cluster: SpawnedCluster) => (await linesOf(cluster)).map((line) => line.split(':')[0]).sort();

async function startAccounts(kind: string) {
  const cluster = await startCluster({ app: accountsApp, nodes: 1, env: { ACCOUNTS: kind, SECRET: 'fixed' } });
  const post = async (path: string, client = new Client(cluster.url)): Promise<Client> => {
    onTestFinished(() => client.close());
    expect((await client.post(path)).status).toBe(200);
    return client;
  };
  return { cluster, post, restart: () => operate(cluster, 'restart', 'n1') };
}
const nameOf = async (client: Client): Promise<string> => (await client.get('/me')).body;

/** `packages` are the real ones of this repository. */
function writeApp(files: Record<string, string>, packages: readonly string[] = []) {
  const folder = temporaryFolder();
  mkdirSync(join(folder, 'node_modules'));
  for (const name of packages) symlinkSync(join(modules, name), join(folder, 'node_modules', name));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return { folder, app: join(folder, 'app.mjs') };
}

describe('accounts that an app numbers', () => {
  test('ends the sign-ins whose numbers belong to strangers after a restart, and names the remedy for those that fail', async () => {
    const { cluster, post, restart } = await startAccounts('memory');
    const [ann, bob, cat] = [await post('/join/ann'), await post('/join/bob'), await post('/join/cat')];
    await restart();
    const strangers = [await post('/join/xia'), await post('/join/yan')];
    expect(await Promise.all([ann, bob, ...strangers].map(nameOf))).toEqual(['nobody', 'nobody', 'xia', 'yan']);
    for (let count = 0; count < 3; count++) expect(await nameOf(cat)).toBe('failed');
    await expect
      .poll(() => warningsOf(cluster))
      .toEqual([expect.stringContaining('belongs to a different person'), expect.stringContaining('keeps failing')]);
    // The errors have not ended the sign-in.
    await post('/join/cat');
    expect(await nameOf(cat)).toBe('cat');
  });

  test.each(['file', 'fixed'])('keeps the users of an app with %s accounts, and does not warn', async (kind) => {
    const { cluster, post, restart } = await startAccounts(kind);
    const ann = await post('/join/ann');
    if (kind === 'file') await post('/join/bob?plain');
    if (kind === 'file') await post('/rename/1/anna');
    await restart();
    expect(await nameOf(ann)).toBe(kind === 'file' ? 'anna' : 'ann');
    await post('/rename/1/annie');
    expect(await nameOf(ann)).toBe('annie');
    expect(warningsOf(cluster)).toEqual([]);
  });

  test('warns of a number in a session without Passport', async () => {
    const { cluster, post } = await startAccounts('memory');
    await post('/join/ann?plain');
    await expect.poll(() => warningsOf(cluster)).toEqual([expect.stringContaining('a small number as its user')]);
  });
});

test('warns of a secret that the only node draws at each start, after a restart and after a stop', async () => {
  const expected = [expect.stringContaining('different secrets')];
  const first = await startCluster({ app: accountsApp, nodes: 1 });
  expect(warningsOf(first)).toEqual([]);
  await operate(first, 'restart', 'n1');
  await expect.poll(() => warningsOf(first)).toEqual(expected);
  await first.stop();
  const second = await startCluster({ app: accountsApp, nodes: 1, folder: first.folder });
  await expect.poll(() => warningsOf(second)).toEqual(expected);
});

test('warns of sessions whose id is sealed in a cookie', async () => {
  const seal = `Fe26.2**${[64, 22, 64, 0, 64, 43].map((length) => 'a'.repeat(length)).join('*')}`;
  const text = `import { createServer } from 'node:http';
    createServer((_req, res) => res.setHeader('set-cookie', ['state=${seal}~2', 'session=${seal}']).end()).listen(process.env.PORT);`;
  const cluster = await startCluster({ ...writeApp({ 'app.mjs': text }), nodes: 1 });
  await fetch(cluster.url);
  await expect.poll(() => warningsOf(cluster)).toEqual([expect.stringContaining('sessions of its own (session)')]);
});

describe('the report on what an app keeps in each process', () => {
  const files = {
    'node_modules/lowdb/package.json': '{"type":"module","exports":"./index.js"}',
    'node_modules/lowdb/index.js': 'export {};',
    'node_modules/express-rate-limit/package.json': '{"exports":"./index.mjs"}',
    'node_modules/express-rate-limit/index.mjs': 'export class MemoryStore { increment() {} }',
    'node_modules/node-cron/index.js': 'exports.schedule = () => {};',
    'node_modules/memory-cache/index.js': 'exports.put = () => {};',
    'node_modules/lru-cache/index.js': 'exports.LRUCache = class { set() {} };',
    'app.mjs': `
      import { createServer } from 'node:http';
      import 'lowdb';
      import 'memory-cache';
      import { MemoryStore } from 'express-rate-limit';
      import { LRUCache } from 'lru-cache';
      import memorystore from 'memorystore';
      import { schedule } from 'node-cron';
      import { Server } from 'socket.io';
      schedule();
      new LRUCache().set();
      const acts = {
        '/limit': () => new MemoryStore().increment(),
        '/store': () => new (memorystore({ Store: class {} }))().set('id', {}),
        '/local': () => io.local.emit('news'),
        '/emit': () => io.emit('news'),
      };
      const io = new Server(createServer((req, res) => res.end(void acts[req.url]())).listen(process.env.PORT));`,
  };
  const start = (nodes: number) => startCluster({ ...writeApp(files, ['memorystore', 'socket.io']), nodes });

  test('has the packages that are used, in the banner or as one warning each, and in the status', async () => {
    const cluster = await start(2);
    const atStart = ['lowdb', 'node-cron'];
    const { appMemory } = await waitUntil(
      () => cluster.events.find(({ event }) => event === 'ready') as { appMemory: string[] },
    );
    expect(appMemory.map((line) => line.split(':')[0]).sort()).toEqual(atStart);
    for (const path of ['/local', '/limit']) await fetch(cluster.url + path);
    await expect.poll(() => subjectsOf(cluster)).toEqual([...atStart, 'express-rate-limit'].sort());
    for (let count = 0; count < 8; count++) for (const path of ['/store', '/emit']) await fetch(cluster.url + path);
    const text = await operate(cluster, 'status');
    expect(text).toContain('io.adapter(limpetAdapter())');
    expect(warningsOf(cluster).map((line) => line.split(':')[0])).toEqual([
      'express-rate-limit',
      'memorystore',
      'socket.io',
    ]);
  });

  test('has logs that each node rotates, and a job that waits for a variable of pm2', async () => {
    const logging = {
      'node_modules/rotating-file-stream/index.js': '',
      'node_modules/log4js/lib/appenders/file.js': 'exports.configure = () => {};',
      'app.mjs': `
        import { createServer } from 'node:http';
        import 'rotating-file-stream';
        import appender from 'log4js/lib/appenders/file.js';
        appender.configure({ type: 'file' });
        if (process.env.pm_id === '0') setInterval(() => {}, 1000);
        const rotate = (req, res) => res.end(appender.configure({ type: 'file', maxLogSize: 100 }));
        createServer(rotate).listen(process.env.PORT);`,
    };
    const cluster = await startCluster({ ...writeApp(logging), nodes: 2 });
    const atStart = ['process.env.pm_id', 'rotating-file-stream'];
    await expect.poll(() => subjectsOf(cluster)).toEqual(atStart);
    await fetch(cluster.url);
    await expect.poll(() => subjectsOf(cluster)).toEqual(['log4js', ...atStart]);
  });

  test('has with one node only what a restart or a deploy gets wrong', async () => {
    const cluster = await start(1);
    for (const path of ['/limit', '/emit', '/store']) await fetch(cluster.url + path);
    await expect.poll(() => subjectsOf(cluster)).toEqual(['memorystore']);
  });

  test('has the package that the app itself is, and one whose revocations the sessions outlive', async () => {
    const app = writeApp({
      'package.json': '{"name":"ghost"}',
      'node_modules/keycloak-connect/index.js': '',
      'app.mjs': `import 'keycloak-connect'; import http from 'node:http'; http.createServer().listen(process.env.PORT);`,
    });
    expect(await subjectsOf(await startCluster({ ...app, nodes: 2 }))).toEqual(['ghost', 'keycloak-connect']);
  });

  test('has no line for an ordinary app', async () => {
    const cluster = await startCluster({ app: accountsApp, nodes: 2, env: { ACCOUNTS: 'file', SECRET: 'fixed' } });
    await fetch(`${cluster.url}/join/ann`, { method: 'POST' });
    expect(await linesOf(cluster)).toEqual([]);
  });
});
