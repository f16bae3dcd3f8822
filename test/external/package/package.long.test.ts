import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { checkPackage, createPackageFromTarballData } from '@arethetypeswrong/core';
import { publint } from 'publint';
import { beforeAll, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { registryEnv, runCommand } from '../../support/command.ts';
import { readmeApp } from '../../support/docs/readme-app.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { folderForFile, install, pack } from './tarball.ts';

const root = fileURLToPath(new URL('../../../', import.meta.url));

/** The app of the README, and the same with `require`. */
const forms: readonly (readonly [string, string])[] = [
  ['app.mjs', readmeApp],
  ['app.cjs', readmeApp.replaceAll(/^import (.+) from (.+);$/gm, 'const $1 = require($2);')],
];

const base = folderForFile();
/** An empty folder in which the tarball was installed, with express. */
const folder = join(base, 'empty');
let tarball = '';

beforeAll(async () => {
  tarball = await pack(base);
  mkdirSync(folder);
  await install(folder, [tarball]);
}, 500_000);

const bytesIn = (path: string): number =>
  readdirSync(path, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .reduce((sum, entry) => sum + statSync(join(entry.parentPath, entry.name)).size, 0);

test('the package is as small as the design page says, and has as many dependencies', () => {
  const claim = /below ([\d.]+) MB to download and ([\d.]+) MB\s+installed, the (\d+) packages/.exec(
    readFileSync(join(root, 'contributing/design.md'), 'utf8'),
  );
  const [, downloaded, installed, count] = claim ?? [];
  expect(statSync(tarball).size / 1e6).toBeLessThan(Number(downloaded));
  expect(bytesIn(join(folder, 'node_modules')) / 1e6).toBeLessThan(Number(installed));
  const lock = JSON.parse(readFileSync(join(folder, 'node_modules/.package-lock.json'), 'utf8'));
  const others = Object.keys(lock.packages).filter((path) => !/\/limpet$|\/@limpet\/[^/]+$/.test(path));
  expect(others).toHaveLength(Number(count));
});

test('the package passes publint and arethetypeswrong', async () => {
  const data = Uint8Array.from(readFileSync(tarball));
  expect((await publint({ pack: { tarball: data.buffer }, strict: true })).messages).toEqual([]);
  const checked = await checkPackage(createPackageFromTarballData(data));
  if (!checked.types) throw new Error('the package has no types');
  // The package has no CommonJS build, as docs/exports.md says.
  const problems = checked.problems.filter(({ kind }) => kind !== 'CJSResolvesToESM');
  expect(problems).toEqual([]);
  expect(Object.keys(checked.entrypoints)).toContain('./cluster');
});

const typed = `
import { createServer } from 'node:http';
import { session, type SessionOptions } from 'limpet';
import { publish, subscribe } from 'limpet/broadcast';
import { startCluster } from 'limpet/cluster';
const options: SessionOptions = {};
const middleware = session(options);
createServer((request, response) => middleware(request, response, () => response.end(request.sessionID)));
const end: () => void = subscribe<string>('news', (text) => text.toUpperCase());
if (options) publish('news', 'text');
else end();
export async function run(): Promise<string | undefined> {
  const cluster = await startCluster({ app: 'app.js', idle: '10m', nodes: 2, store: 'memory' });
  // @ts-expect-error: a misspelt key
  await startCluster({ prot: 3 });
  return cluster.status().nodes[0]?.health;
}
`;

test('the types hold for ES modules and CommonJS, as Node and as bundlers resolve them', async () => {
  for (const name of ['use.mts', 'use.cts']) writeFileSync(join(folder, name), typed);
  mkdirSync(join(folder, 'node_modules/@types'));
  for (const name of ['@types/node', 'undici-types'])
    symlinkSync(join(root, 'node_modules', name), join(folder, 'node_modules', name));
  // Without --skipLibCheck: a declaration that is missing in the package is an error.
  const usual = ['--noEmit', '--strict', '--target', 'es2023', '--types', 'node', 'use.mts', 'use.cts'];
  for (const [module, resolution] of [
    ['nodenext', 'nodenext'],
    ['node20', 'node16'],
    ['preserve', 'bundler'],
  ] as const) {
    const flags = ['--module', module, '--moduleResolution', resolution];
    const compiled = await runCommand(join(root, 'node_modules/.bin/tsc'), [...usual, ...flags], { folder });
    expect([module, compiled.stdout, compiled.code]).toEqual([module, '', 0]);
  }
});

test('installed with express, it loads both ways, is started by npx, and survives a kill', async () => {
  await install(folder, ['express']);

  // Those that need nothing of their framework but its types.
  const entries = [
    'broadcast',
    'cluster',
    'errors',
    'express-session',
    'fastify',
    'fastify-session',
    'hono',
    'jobs',
    'koa',
    'next',
    'request',
  ];
  for (const load of ['import', 'require']) {
    const text = entries.map((entry) => `await ${load}('limpet/${entry}');`).join(' ');
    const loaded = await runCommand('node', ['-e', `(async () => { ${text} })()`], { folder });
    expect([load, loaded.code, loaded.stderr]).toEqual([load, 0, '']);
  }

  await install(folder, ['express-session']);
  for (const [name, text] of forms) {
    writeFileSync(join(folder, name), text);
    const cluster = await startCluster({
      app: name,
      folder,
      // The sessions of the other form would come back, and one of them is looked for by number.
      flags: ['--keep-sessions', 'off'],
      through: ([, , ...args]) => ['npx', 'limpet', ...args],
    });
    const page = await fetchAdmin(cluster.adminUrl);
    const program = /src="\.(\/assets\/[^"]+\.js)"/.exec(page.body)?.[1];
    expect((await fetchAdmin(cluster.adminUrl, program)).status).toBe(200);
    const client = new Client(cluster.url);
    expect((await client.get('/')).body).toBe('visit 1\n');
    const home = await waitUntil(async () =>
      (await cluster.status()).nodes.find(({ sessions }) => sessions.primary === 1),
    );
    await cluster.kill(home?.id ?? '');
    expect((await client.get('/')).body).toBe('visit 2\n');
    await cluster.settled();
    client.close();
    // Not by a signal: npx passes none on.
    const stop = await runCommand('npx', ['limpet', 'stop'], { folder });
    expect(stop.code).toBe(0);
    expect(await cluster.ended()).toBe(0);
  }
}, 400_000);

test.each([
  ['Yarn', '@yarnpkg/cli-dist', 'yarn', '.pnp.cjs'],
  ['pnpm', 'pnpm', 'pnpm', 'node_modules/.pnpm'],
])(
  "installed with the current %s, it runs the README's app through a kill and a full stop",
  async (_, name, command, sign) => {
    const [tools, app] = [join(base, `${command}-itself`), join(base, command)];
    for (const made of [tools, app]) {
      mkdirSync(made);
      writeFileSync(join(made, 'package.json'), '{"name":"app"}');
    }
    writeFileSync(join(app, 'app.mjs'), readmeApp);
    const registry = (await runCommand('npm', ['config', 'get', 'registry'])).stdout.trim();
    // Yarn does not read npm's settings. Both would keep a copy of each run's tarball in the home folder.
    const env = {
      ...registryEnv,
      YARN_NPM_REGISTRY_SERVER: registry,
      YARN_GLOBAL_FOLDER: join(tools, 'cache'),
      XDG_DATA_HOME: join(tools, 'cache'),
    };
    const program = join(tools, 'node_modules/.bin', command);
    for (const [file, args, where] of [
      ['npm', ['install', '--no-fund', '--no-audit', `${name}@latest`], tools],
      [program, ['add', `limpet@file:${tarball}`, 'express', 'express-session'], app],
    ] as const)
      expect(await runCommand(file, args, { folder: where, env, timeoutMs: 180_000 })).toMatchObject({ code: 0 });
    expect(existsSync(join(app, sign))).toBe(true);

    const through = ([, , ...args]: readonly string[]) => [program, 'limpet', ...args];
    const start = () => startCluster({ app: 'app.mjs', folder: app, nodes: 2, env, through });
    const stop = () => runCommand(program, ['limpet', 'stop'], { folder: app, env });
    const first = await start();
    const page = await fetchAdmin(first.adminUrl);
    const script = /src="\.(\/assets\/[^"]+\.js)"/.exec(page.body)?.[1];
    expect((await fetchAdmin(first.adminUrl, script)).status).toBe(200);
    const headers = {
      cookie: (await fetch(first.url)).headers
        .getSetCookie()
        .map((line) => line.split(';')[0])
        .join('; '),
    };
    const home = await waitUntil(async () =>
      (await first.status()).nodes.find(({ sessions }) => sessions.primary === 1),
    );
    await first.kill(home?.id ?? '');
    expect(await (await fetch(first.url, { headers })).text()).toBe('visit 2\n');
    await first.settled();
    expect(await stop()).toMatchObject({ code: 0 });
    expect(await first.ended()).toBe(0);

    const second = await start();
    expect(await (await fetch(second.url, { headers })).text()).toBe('visit 3\n');
    expect(await stop()).toMatchObject({ code: 0 });
    for (const cluster of [first, second])
      expect(cluster.events.filter(({ event }) => event === 'warning')).toEqual([]);
  },
  400_000,
);
