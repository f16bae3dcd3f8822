import { symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { describe, expect, test } from 'vitest';
import { repositoryRoot } from '../../repository/tree.ts';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

interface Variant {
  /** Further options of express-session. */
  readonly options?: string;
  /** Replaces express-session. */
  readonly middleware?: string;
  readonly flags?: readonly string[];
  readonly nodes?: number;
  readonly isBundled?: boolean;
}

async function startApp({
  options = '',
  middleware,
  flags = [],
  nodes = 1,
  isBundled,
}: Variant): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
  const app = join(folder, 'app.cjs');
  writeFileSync(
    app,
    `const session = require('express-session'), { randomUUID } = require('node:crypto');
    let serial = 0;
    class Database extends session.Store {
      get(id, done) { require('node:fs').readFile('row-' + id, (error, text) => done(null, error ? null : JSON.parse(text))); }
      set(id, data, done) { require('node:fs').writeFile('row-' + id, JSON.stringify(data), done); }
      destroy(id, done) { require('node:fs').rm('row-' + id, { force: true }, done); }
    }
    const sessions = ${middleware ?? `session({ secret: 'x', resave: false, saveUninitialized: false, ${options} })`};
    require('node:http').createServer((req, res) => sessions(req, res, () => {
      if (req.url === '/remember') req.session.cookie.maxAge = 3_600_000;
      if (req.url === '/all') return req.sessionStore.length((_, length) => res.end(String(length)));
      res.end(String(req.session.count = (req.session.count ?? 0) + 1));
    })).listen(process.env.PORT);`,
  );
  if (isBundled)
    buildSync({
      entryPoints: [app],
      outfile: app,
      allowOverwrite: true,
      bundle: true,
      minify: true,
      platform: 'node',
      external: ['limpet'],
    });
  return await startCluster({ folder, app, nodes, flags });
}

const count = async (user: Client, path = '/'): Promise<number> => Number((await user.get(path)).body);
const bannerOf = ({ events }: SpawnedCluster): string => String(events.find(({ event }) => event === 'ready')?.['msg']);
const replaced = "...require('limpet/express-session').limpet(), store: new";

test("an app that passes the id of Limpet's store outside its cookie is told which cookie the balancer reads", async () => {
  const cluster = await startApp({
    middleware: `((inner) => (req, res, next) => inner((req.headers.cookie = req.headers['x-token'], req), res, next))(
      session({ ...require('limpet/express-session').limpet(), secret: 'x' }))`,
  });
  const token = (await fetchOnce(cluster.url)).headers['set-cookie']?.[0]?.split(';')[0] ?? '';
  expect(cluster.output()).not.toContain('LIMPET_OTHER_COOKIE');
  await fetchOnce(cluster.url, { headers: { 'x-token': token } });
  await waitUntil(() => /LIMPET_OTHER_COOKIE.*the balancer reads JSESSIONID/.test(cluster.output()), {
    what: 'the warning',
  });
});

describe('an app whose sessions are not kept', () => {
  test.each<[string, Variant, RegExp]>([
    ['adoption is off', { flags: ['--adopt-sessions', 'off'] }, /as under node.*--adopt-sessions on/],
    ['the store is sealed', { flags: ['--store', 'sealed'] }, /--store sealed cannot use/],
    ['express-session is bundled', { isBundled: true }, /is bundled into the app.*limpet\/express-session/],
    ['its ids are counted', { options: 'genid: () => String(++serial)' }, /its own genid/],
    ['its ids repeat', { options: `genid: () => '${'c0ffee'.repeat(5)}'` }, /its own genid/],
    ["another store has replaced Limpet's", { options: `${replaced} Database()` }, /another store has taken the place/],
  ])('works as before, and the output says why: %s', async (_, variant, why) => {
    const cluster = await startApp(variant);
    const user = new Client(cluster.url);
    expect([await count(user), await count(user)]).toEqual([1, 2]);
    await waitUntil(() => why.test(cluster.output()));
    expect(bannerOf(cluster)).not.toMatch(/survive|sessions wait|sealed in cookies/);
    expect(await operate(cluster, 'status')).toMatch(why);
  });

  test('is warned by kill, restart and deploy, and is not told to use lines that may be wrong', async () => {
    const cluster = await startApp({
      middleware:
        "(req, res, next) => { req.session = {}; res.setHeader('set-cookie', 'auth=' + randomUUID()); next(); }",
    });
    await waitUntil(
      async () => (await count(new Client(cluster.url))) && cluster.output().includes('of its own (auth)'),
    );
    expect(await operate(cluster, 'kill', 'n1')).toMatch(
      /^ +(other nodes serve its users, and )?any sessions in its memory have ended$/m,
    );
    expect(await operate(cluster, 'restart')).toMatch(/^warning: .*signs users out/);
    expect(await operate(cluster, 'deploy', 'app.cjs', '--over', '0s')).toMatch(/^warning: .*signs users out/);
    expect(cluster.output()).not.toMatch(/session\(\)|0 sessions/);
  });

  test('is warned if each worker draws its own secret', async () => {
    const cluster = await startApp({ options: 'secret: randomUUID()', nodes: 2 });
    expect(await operate(cluster, 'status')).toContain('with different secrets');
  });
});

describe('an app with a store of its choice', () => {
  test.each([
    ['randomUUID()', true],
    ["['the new one', 'the old one']", false],
  ])('with the secret %s is warned: %s', async (secret, isWarned) => {
    const cluster = await startApp({ options: `store: new Database(), secret: ${secret}`, nodes: 2 });
    expect((await operate(cluster, 'status')).includes('with different secrets')).toBe(isWarned);
  });

  test('keeps that store and its ids, and gets neither a promise nor a warning', async () => {
    const cluster = await startApp({ options: 'store: new Database()' });
    const user = new Client(cluster.url);
    expect([await count(user), await count(user)]).toEqual([1, 2]);
    expect(user.cookies.get('connect.sid')).toMatch(/^s%3A[\w-]{32}\./);
    expect(bannerOf(cluster)).toContain("sessions are in the app's own store");
    expect(await operate(cluster, 'kill', 'n1')).toContain("sessions are in the app's own store");
    expect(cluster.output()).not.toMatch(/of its own|require\(/);
  });
});

describe('an adopted session without a lifetime', () => {
  test("is kept also where a framework has put its MemoryStore in the place of Limpet's", async () => {
    const cluster = await startApp({ options: `${replaced} session.MemoryStore()` });
    const user = new Client(cluster.url);
    await count(user);
    await cluster.kill('n1');
    await cluster.settled();
    expect(await count(user)).toBe(2);
  });

  test("is kept in an ES module, also if the app's own preload has loaded express-session first", async () => {
    const folder = temporaryFolder();
    symlinkSync(join(repositoryRoot, 'node_modules'), join(folder, 'node_modules'));
    writeFileSync(join(folder, 'app.mjs'), readmeApp);
    const cluster = await startCluster({
      folder,
      app: 'app.mjs',
      nodes: 1,
      flags: ['--node-args=--require=express-session'],
    });
    const user = new Client(cluster.url);
    await user.get('/');
    await cluster.kill('n1');
    await cluster.settled();
    expect((await user.get('/')).body).toBe('visit 2\n');
  });

  test('ends after --idle if that is given, unlike one with a maxAge', async () => {
    const cluster = await startApp({ flags: ['--idle', '1s'] });
    const [user, remembered] = [new Client(cluster.url), new Client(cluster.url)];
    await count(remembered, '/remember');
    await count(user);
    await waitUntil(async () => (await count(new Client(cluster.url), '/all')) === 1);
    expect([await count(user), await count(remembered)]).toEqual([1, 2]);
  });

  test('makes room, before one that came back and never one with a maxAge that came back', async () => {
    const cluster = await startApp({ flags: ['--node-sessions', '20'] });
    const [remembered, regular, crawler] = [new Client(cluster.url), new Client(cluster.url), new Client(cluster.url)];
    await count(remembered, '/remember');
    await count(remembered);
    await count(regular);
    await count(regular);
    await count(crawler);
    for (let visitor = 0; visitor < 60; visitor++) expect(await count(new Client(cluster.url))).toBe(1);
    expect([await count(remembered), await count(regular), await count(crawler)]).toEqual([3, 3, 1]);
    await waitUntil(async () => /evicted to make room: [1-9]/.test(await operate(cluster, 'status')));
  });
});
