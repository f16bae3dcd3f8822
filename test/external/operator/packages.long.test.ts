import { cpSync, mkdirSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Client, fetchOnce } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runCommand, runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { suiteFolder } from './managers.ts';

/** A project with these files and the suite's packages. `config`: the package that it has under that name. */
function project(files: Readonly<Record<string, string>>, config = 'config'): string {
  const [folder, modules] = [temporaryFolder(), join(suiteFolder, 'node_modules')];
  cpSync(join(modules, config), join(folder, 'node_modules/config'), { recursive: true });
  for (const name of readdirSync(modules).filter((one) => one !== 'config'))
    symlinkSync(join(modules, name), join(folder, 'node_modules', name));
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

describe('an app that ts-node compiles', () => {
  // Type stripping has neither enums nor imports without an ending, and tsx emits no metadata for decorators, which NestJS needs.
  const files = {
    'package.json': JSON.stringify({ scripts: { start: 'ts-node main.ts' } }),
    'tsconfig.json': JSON.stringify({
      compilerOptions: { module: 'commonjs', experimentalDecorators: true, emitDecoratorMetadata: true },
      'ts-node': { transpileOnly: true },
    }),
    'role.ts': "export enum Role { Admin = 'admin' }",
    'main.ts': `
      import { createServer } from 'http';
      import { Role } from './role';
      let type = '';
      Object.assign(Reflect, { metadata: (_: string, value: { name: string }) => () => void (type = value.name) });
      class Shop { @(() => {}) opened?: Date; }
      const seen = { role: Role.Admin, type, isMain: require.main === module, flags: process.execArgv };
      createServer((_, res) => res.end(JSON.stringify(seen))).listen(process.env.PORT);`,
  };

  test.each([
    ['npm start', {}, []],
    ['ts-node main.ts', {}, []],
    ['node -r ts-node/register main.ts', {}, ['-r', 'ts-node/register']],
    ['node main.ts', { NODE_OPTIONS: '--require ts-node/register' }, []],
  ])('starts with %s %j, and can be deployed', async (app, env, flags) => {
    const cluster = await startCluster({ app, nodes: 1, folder: project(files), env });
    const expected = { role: 'admin', type: 'Date', isMain: true };
    const seen = (await fetchOnce(cluster.url)).json<{ flags: string[] }>();
    expect(seen).toMatchObject(expected);
    expect(seen.flags.filter((flag) => !flag.includes('ts-node/dist'))).toEqual(flags);
    await operate(cluster, 'deploy', app, '--over', '0s');
    expect((await fetchOnce(cluster.url)).json()).toMatchObject(expected);
  });
});

describe.each(['config3', 'config4', 'config'])('an app with the package %s in strict mode', (name) => {
  const env = { NODE_CONFIG_STRICT_MODE: '1' };
  const serve =
    "require('http').createServer((_, res) => res.end(JSON.stringify([config, process.env.NODE_APP_INSTANCE]))).listen(process.env.PORT);";
  const files = {
    'config/production.js': "module.exports = { runsJobs: process.env.NODE_APP_INSTANCE === '0' };",
    'app.cjs': `const config = require('config');\n${serve}`,
    'app.mjs': `import config from 'config';\nconst require = (await import('module')).createRequire(import.meta.url);\n${serve}`,
  };

  test.each(['app.cjs', 'app.mjs'])(
    'starts without a file for each instance, and still knows its number: %s',
    async (app) => {
      const cluster = await startCluster({ app, nodes: 1, folder: project(files, name), env });
      expect((await fetchOnce(cluster.url)).json()).toEqual([{ runsJobs: true }, '0']);
    },
  );

  test("loads its instance's file", async () => {
    const folder = project({ ...files, 'config/default-0.json': '{"own":true}' }, name);
    const cluster = await startCluster({ app: 'app.cjs', nodes: 1, folder, env });
    expect((await fetchOnce(cluster.url)).json()).toEqual([{ runsJobs: true, own: true }, '0']);
  });
});

describe('the trial of a deploy on one node', () => {
  const serve = "require('node:http').createServer((_, res) => res.end(word)).listen(process.env.PORT);";

  /** Deploys the changed file, and returns the cluster's output when the new version serves. */
  async function deployChange(app: string, folder: string, file: string, text: string): Promise<string> {
    const cluster = await startCluster({ app, nodes: 1, folder });
    writeFileSync(join(folder, file), text);
    runLimpet(['deploy', '--run-dir', cluster.runDir], { folder }).catch(() => {});
    await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'new');
    return cluster.output();
  }

  test.each([
    ['@babel/register', 'node -r @babel/register app.js', "require('./word.js')", 'word.js'],
    ['swc', 'node -r @swc-node/register app.js', "require('./word.ts')", 'word.ts'],
    ['oxc', 'node --import @oxc-node/core/register app.js', "require('./word.ts')", 'word.ts'],
    ['jiti', 'app.js', "require('jiti').createJiti(__filename)('./word.ts')", 'word.ts'],
  ])('is not ended by the cache or the compiler of %s', async (_, app, load, file) => {
    const folder = project({
      'package.json': '{}',
      'app.js': `const { word } = ${load}; ${serve}`,
      [file]: "exports.word = 'old';",
    });
    expect(await deployChange(app, folder, file, "exports.word = 'new';")).toContain('in a trial until it listened');
  });

  test('takes no name of module-alias for a missing package', async () => {
    const folder = project({
      'aliases.js': "require('module-alias').addAlias('texts', __dirname + '/word.js');",
      'app.js': `require(__dirname + '/aliases.js'); const { word } = require('texts'); ${serve}`,
      'word.js': "exports.word = 'old';",
    });
    expect(await deployChange('app.js', folder, 'word.js', "exports.word = 'new';")).toContain('until it listened');
  });
});

describe('older versions of the optional peers', () => {
  const bundle = join(suiteFolder, '../../../packages/limpet/bundle');

  test('keeps a session of limpet/fastify on Fastify 4 through a kill', async () => {
    const app = `import fastify from 'fastify4';
      import { limpetSession } from ${JSON.stringify(join(bundle, 'fastify.js'))};
      const app = fastify().register(limpetSession);
      app.get('/', async ({ session }) => (session.count = (session.count ?? 0) + 1));
      await app.listen({ port: process.env.PORT });`;
    const cluster = await startCluster({ app: 'app.mjs', nodes: 1, folder: project({ 'app.mjs': app }) });
    const user = new Client(cluster.url);
    expect((await user.get('/')).body).toBe('1');
    await cluster.kill('n1');
    expect((await user.get('/')).body).toBe('2');
  });

  test('names the version of socket.io that limpet/socket.io needs', async () => {
    const folder = project({ 'package.json': '{ "type": "module" }' });
    cpSync(bundle, join(folder, 'bundle'), { recursive: true });
    cpSync(join(suiteFolder, '../../../node_modules/cookie'), join(folder, 'bundle/node_modules/cookie'), {
      recursive: true,
    });
    const { stderr } = await runCommand(process.execPath, ['bundle/socket.io.js'], { folder });
    expect(stderr).toContain('needs socket.io 4.6 or later');
  });
});

test('ends a sign-in of @fastify/passport whose number belongs to a stranger after a restart', async () => {
  const root = JSON.stringify(join(suiteFolder, '../../../package.json'));
  const app = `const fromRoot = require('node:module').createRequire(${root});
    const passport = new (require('@fastify/passport').Authenticator)();
    const accounts = [];
    passport.registerUserSerializer(async ({ id }) => id);
    passport.registerUserDeserializer(async (id) => accounts[id - 1]);
    fromRoot('fastify')()
      .register(fromRoot('@fastify/cookie'))
      .register(fromRoot('@fastify/session'), { secret: 'x'.repeat(32), cookie: { secure: false } })
      .register(passport.initialize())
      .register(passport.secureSession())
      .get('/join/:name', async (request) => {
        accounts.push({ id: accounts.length + 1, name: request.params.name });
        await request.logIn(accounts.at(-1));
        return 'joined';
      })
      .get('/me', async ({ user }) => user?.name ?? 'nobody')
      .listen({ port: process.env.PORT });`;
  const cluster = await startCluster({ app: 'app.cjs', nodes: 1, folder: project({ 'app.cjs': app }) });
  const [ann, xia] = [new Client(cluster.url), new Client(cluster.url)];
  expect((await ann.get('/join/ann')).body).toBe('joined');
  await operate(cluster, 'restart');
  await xia.get('/join/xia');
  expect([(await ann.get('/me')).body, (await xia.get('/me')).body]).toEqual(['nobody', 'xia']);
  expect(await operate(cluster, 'status')).toContain('belongs to a different person');
});

test('tells detect-port that the port of the site is free', async () => {
  const app = `require('detect-port').detect(process.env.PORT).then((port) =>
    require('node:http').createServer((_, res) => res.end(String(port))).listen(port));`;
  const { url } = await startCluster({ app: 'app.cjs', nodes: 2, folder: project({ 'app.cjs': app }) });
  expect((await fetchOnce(url)).body).toBe(new URL(url).port);
});

test('calls back from save() in the zone of the request', async () => {
  const app = `const session = require(${JSON.stringify(join(suiteFolder, '../../../packages/limpet/bundle/index.js'))}).session();
    require('zone.js/node');
    require('node:http').createServer((req, res) => session(req, res, () => Zone.current.fork({ name: req.url }).run(() => {
      req.session.user = 'ann';
      req.session.save(() => res.end(Zone.current.name));
    }))).listen(process.env.PORT);`;
  const { url } = await startCluster({ app: 'app.cjs', nodes: 1, folder: project({ 'app.cjs': app }) });
  expect((await fetchOnce(`${url}/cart`)).body).toBe('/cart');
});

test("stores lodash's copies of a Fastify session", async () => {
  const app = `const load = require('node:module').createRequire(${JSON.stringify(import.meta.url)});
    const app = load('fastify')().register(load('@fastify/cookie'));
    app.register(load('@fastify/session'), { secret: 's'.repeat(32), rolling: false, cookie: { secure: false } });
    app.get('/', async ({ session }) => (session.plan ??= 'free'));
    app.get('/:by', ({ session, sessionStore, params: { by } }, reply) => {
      sessionStore.set(session.sessionId, Object.assign(load('lodash')[by](session), { plan: by }), (error) => reply.send(error ?? 'ok'));
    });
    app.listen({ port: process.env.PORT });`;
  const client = new Client(
    (await startCluster({ app: 'app.cjs', nodes: 1, folder: project({ 'app.cjs': app }) })).url,
  );
  await client.get('/');
  for (const by of ['clone', 'cloneDeep'])
    expect([(await client.get(`/${by}`)).body, (await client.get('/')).body]).toEqual(['ok', by]);
  client.close();
});
