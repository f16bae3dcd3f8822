import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client, type RequestOptions } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** `setup` mounts session middlewares on `app`. The routes end in `/in`, `/me`, `/all` and `/clear`, under any path. */
const appWith = (setup: string): string => `
  const express = require('express'), session = require('express-session'), app = express();
  const make = (more) => session({ secret: 'a secret', resave: false, saveUninitialized: false, ...more });
  const made = {}, lazily = (key) => (req, res, next) => (made[key(req)] ??= make())(req, res, next);
  ${setup};
  app.get(/in$/, (req, res) => res.send((req.session.user = 'ann')));
  app.get(/me$/, (req, res) => res.send(req.session.user ?? 'nobody'));
  app.get(/all$/, (req, res) => req.sessionStore.all((_, all) => res.send(Object.values(all).map(({ user }) => user).join())));
  app.get(/clear$/, (req, res) => req.sessionStore.clear(() => res.end()));
  app.listen(process.env.PORT);`;

async function startApps(apps: Readonly<Record<string, string>>): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  for (const [name, setup] of Object.entries(apps)) writeFileSync(join(folder, name), appWith(setup));
  return await startCluster({ folder, app: 'app.cjs', nodes: 1 });
}

async function restart(cluster: SpawnedCluster): Promise<void> {
  await cluster.kill('n1');
  await cluster.settled();
}

type Visit = (tenant: string, route: string) => [path: string, options: RequestOptions];

const choices: Readonly<Record<string, readonly [key: string, visit: Visit]>> = {
  host: ['req.hostname', (tenant, route) => [`/${route}`, { headers: { host: `${tenant}.example` } }]],
  path: ["req.path.split('/')[2]", (tenant, route) => [`/t/${tenant}/${route}`, {}]],
  header: ["req.get('x-shop')", (tenant, route) => [`/${route}`, { headers: { 'x-shop': tenant } }]],
  query: ['req.query.shop', (tenant, route) => [`/${route}?shop=${tenant}`, {}]],
};

describe('stores that the app makes during requests', () => {
  test('keep their own sessions, whichever a new worker makes first, when chosen by host, path, header or query', async () => {
    const mounts = Object.entries(choices).map(
      ([by, [key]]) =>
        `app.use((req, res, next) => req.get('accept') === '${by}' ? (made['${by}' + ${key}] ??= make({ name: '${by}' }))(req, res, next) : next())`,
    );
    const cluster = await startApps({ 'app.cjs': mounts.join(';') });
    const user = new Client(cluster.url);
    const ask = async (by: string, tenant: string, route: string): Promise<string> => {
      const [path, { headers }] = choices[by]?.[1](tenant, route) ?? ['', {}];
      return (await user.get(path, { headers: { ...headers, accept: by } })).body;
    };
    for (const by of Object.keys(choices)) await ask(by, 'a', 'in');
    await restart(cluster);
    for (const by of Object.keys(choices)) {
      const atOther = [await ask(by, 'b', 'all'), await ask(by, 'b', 'me'), await ask(by, 'b', 'clear')];
      expect([by, ...atOther, await ask(by, 'a', 'me'), await ask(by, 'a', 'all')]).toEqual([
        by,
        '',
        'nobody',
        '',
        'ann',
        'ann',
      ]);
    }
  });

  test('are left in memory, with a warning, when nothing in their requests tells them apart', async () => {
    const cluster = await startApps({ 'app.cjs': "app.use(lazily((req) => req.get('accept')))" });
    const user = new Client(cluster.url);
    const ask = async (accept: string, route: string) => (await user.get(route, { headers: { accept } })).body;
    await ask('a', '/in');
    expect(await ask('b', '/me')).toBe('nobody');
    await waitUntil(() => cluster.output().includes('cannot tell apart'));
  });

  test('share the only store of the app, whatever cookie and secret each middleware has', async () => {
    const options = '{ store, secret: req.hostname, cookie: { domain: req.hostname } }';
    const cluster = await startApps({
      'app.cjs': `const store = new session.MemoryStore(); app.use((req, res, next) => make(${options})(req, res, next))`,
    });
    const user = new Client(cluster.url);
    const ask = async (host: string, route: string) => (await user.get(route, { headers: { host } })).body;
    await ask('a.example', '/in');
    await restart(cluster);
    expect([await ask('b.example', '/all'), await ask('a.example', '/me')]).toEqual(['ann', 'ann']);
  });
});

describe('stores that the app makes at its start', () => {
  test('are left in memory, with a warning, if they have the same cookie and secret', async () => {
    const cluster = await startApps({ 'app.cjs': "app.use('/a', make()); app.use('/b', make())" });
    const user = new Client(cluster.url);
    await user.get('/a/in');
    expect([(await user.get('/a/me')).body, (await user.get('/b/me')).body]).toEqual(['ann', 'nobody']);
    expect(await operate(cluster, 'status')).toContain('Give each middleware its own cookie name');
  });

  test('keep their sessions when a secret is added, and when that release is withdrawn', async () => {
    const cluster = await startApps({
      'app.cjs': "app.use(make({ secret: ['old'] }))",
      'next.cjs': "app.use(make({ secret: ['new', 'old'] }))",
    });
    const user = new Client(cluster.url);
    await user.get('/in');
    for (const app of ['next.cjs', 'app.cjs']) {
      await operate(cluster, 'deploy', app, '--over', '0s');
      expect([(await new Client(cluster.url).get('/all')).body, (await user.get('/me')).body]).toEqual(['ann', 'ann']);
    }
  });
});

describe('an app that reaches past the methods of its store', () => {
  test('gets an error that names the methods, and the timer of memorystore does not', async () => {
    const cluster = await startApps({
      'app.cjs': `app.use(make({ store: new (require('memorystore')(session))({ checkPeriod: 1, ttl: 500 }) }));
        app.get('/size', (req, res) => res.json(req.sessionStore.store.itemCount));
        app.get('/watch', (req, res) => { setInterval(() => req.sessionStore.get(req.sessionID, () => {}), 20); res.end(); })`,
    });
    const user = new Client(cluster.url);
    await user.get('/in');
    await user.get('/watch');
    // The timer's reads do not keep the session.
    await waitUntil(async () => (await new Client(cluster.url).get('/all')).body === '');
    expect((await user.get('/me')).body).toBe('nobody');
    expect(cluster.output()).not.toContain('LIMPET_STORE_FIELD');
    expect((await user.get('/size')).status).toBe(500);
    await waitUntil(() => /uses store\.store .* Use store\.all/.test(cluster.output()));
  });

  test('cannot ban a user in silence, keeps its worker, and may log its requests', async () => {
    const cluster = await startApps({
      'app.cjs': `app.use(make());
        const ban = (req, res) => { delete req.sessionStore.sessions[req.sessionID]; res.end(); };
        app.get('/ban', ban);
        app.get('/ban-later', (req, res) => setTimeout(ban, 0, req, res));
        app.get('/log', ({ sessionStore: store }, res) => {
          console.log(store.sessions);
          for (const name in store) store[name];
          for (const name of Reflect.ownKeys(store)) store[name];
          res.send(JSON.stringify(store) + require('node:util').inspect(store, { showHidden: true, getters: true }));
        })`,
    });
    const user = new Client(cluster.url);
    await user.get('/in');
    expect((await user.get('/log')).status).toBe(200);
    expect((await user.get('/ban')).status).toBe(500);
    await waitUntil(() => /uses store\.sessions .* store\.destroy/.test(cluster.output()));
    expect((await user.get('/ban-later')).status).toBe(500);
    expect((await cluster.status()).nodes.map(({ incarnation }) => incarnation)).toEqual([1]);
  });
});

describe('an app with its own id generator', () => {
  test('replaces the session when the generator gives an id that is in use', async () => {
    const cluster = await startApps({
      'app.cjs': "app.use(make({ genid: (req) => req.query.sid ?? require('node:crypto').randomUUID() }))",
    });
    const [first, second] = [new Client(cluster.url), new Client(cluster.url)];
    await first.get('/in');
    const sid = /s%3A([\w-]+)/.exec(first.cookies.get('connect.sid') ?? '')?.[1];
    expect((await second.get(`/in?sid=${sid}`)).status).toBe(200);
    expect([(await second.get('/me')).body, (await second.get('/all')).body]).toEqual(['ann', 'ann']);
  });
});
