import { once } from 'node:events';
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { WebSocket } from 'ws';
import { reservePort } from '../../packages/session/testing/ports.ts';
import { Client, fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const modules = fileURLToPath(new URL('../../node_modules', import.meta.url));
const site = "require('node:http').createServer((_, res) => res.end('ok')).listen(process.env.PORT);";

/** A folder with these files, in which the packages of this repository can be imported. */
function folderWith(files: Record<string, string>): string {
  const folder = temporaryFolder();
  symlinkSync(modules, join(folder, 'node_modules'));
  for (const [name, text] of Object.entries({ 'package.json': '{}', ...files })) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}
const printed = (cluster: SpawnedCluster, text: string) =>
  waitUntil(() => cluster.output().includes(text), { what: text });
const changesOf = (cluster: SpawnedCluster) => cluster.output().match(/[\w./ ]+(?= changed: the nodes)/g) ?? [];

test("names SQLite once for the app's locked database, and does not advise --ready-path for a 500", async () => {
  const folder = folderWith({
    'app.cjs': `require('node:http').createServer((_, res) => {
      console.error('SqliteError: database is locked');
      res.writeHead(500).end();
    }).listen(process.env.PORT);`,
  });
  const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 2 });
  await waitUntil(async () => (await fetchOnce(cluster.url)) && cluster.output().includes('responds with status 5xx'));
  await printed(cluster, 'BEGIN IMMEDIATE');
  const status = await operate(cluster, 'status');
  expect(cluster.output() + status).not.toMatch(/--ready-path|was restarted/);
  expect(cluster.events.filter(({ msg }) => String(msg).includes('BEGIN IMMEDIATE'))).toHaveLength(1);
});

test('does not advise tsx for an import that is missing under tsx', async () => {
  const folder = folderWith({ 'package.json': '{"type":"module"}', 'app.ts': "import './missing';" });
  const cluster = await startCluster({ folder, app: 'tsx app.ts', nodes: 1, waitReady: false });
  await printed(cluster, 'start-failed');
  expect(cluster.output()).toContain('Cannot find module');
  expect(cluster.output()).not.toContain('--import tsx');
});

test.each([
  ['worker.cjs', 'setInterval(() => {}, 1000);'],
  ['mail.cjs', ''],
])('points to the manual for %s, which does not listen', async (app, text) => {
  const cluster = await startCluster({ folder: folderWith({ [app]: text }), app, nodes: 1, waitReady: false });
  await printed(cluster, "--job 'node worker.js': see docs/jobs.md");
});

test('warns when the first node is ready that the others will not fit into the memory limit', async () => {
  const folder = folderWith({
    'app.cjs': `globalThis.kept = Buffer.alloc(150 * 1024 ** 2, 1); ${site}`,
    'limit.cjs': 'process.constrainedMemory = () => 300 * 1024 ** 2;',
  });
  const env = { NODE_OPTIONS: `--require ${join(folder, 'limit.cjs')}` };
  const { events } = await startCluster({ folder, app: 'app.cjs', nodes: 2, env });
  expect(events.filter(({ event }) => event === 'node-ready' || event === 'warning')).toMatchObject([
    { event: 'node-ready' },
    { msg: expect.stringMatching(/^2 nodes will not fit into the memory limit of 300 MiB.*--nodes 1 /) },
    { event: 'node-ready' },
  ]);
});

test('runs the start script if no app is named, and says only at the first start that nodes share no variables', async () => {
  const folder = folderWith({ 'package.json': '{"scripts":{"start":"node app.cjs"}}', 'app.cjs': site });
  const notes = [];
  for (const _ of [1, 2]) {
    const through = (command: readonly string[]) => command.filter((word) => word !== 'app.cjs');
    const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 2, through });
    expect((await fetchOnce(cluster.url)).body).toBe('ok');
    expect(await operate(cluster, 'reload')).toContain('nothing has changed');
    await cluster.stop();
    notes.push(cluster.output().includes('share no variables'));
  }
  expect(notes).toEqual([true, false]);
});

test('keeps the note that nodes share no variables for the first start that succeeds', async () => {
  const folder = folderWith({ 'app.cjs': `if (!process.env.SHOP_KEY) throw new Error('no key'); ${site}` });
  await expect(startCluster({ folder, app: 'app.cjs', nodes: 2 })).rejects.toThrow('no key');
  const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 2, env: { SHOP_KEY: '1' } });
  expect(cluster.output()).toContain('share no variables');
});

test("advises Limpet's adapter, and not --wait-ready, if socket.io's cluster adapter calls process.send", async () => {
  const folder = folderWith({
    'chat/node_modules/@socket.io/cluster-adapter/index.js': 'exports.createAdapter = () => process.send({});',
    'chat/app.cjs': `require('@socket.io/cluster-adapter').createAdapter(); ${site}`,
  });
  const cluster = await startCluster({ folder, app: 'chat/app.cjs', nodes: 1, waitReady: false });
  await printed(cluster, 'use the adapter of limpet/socket.io');
  expect(cluster.output()).not.toContain('--wait-ready');
});

test('--watch restarts nothing for the JSON files that the app writes, renames or deletes', async () => {
  const folder = folderWith({
    'sessions/old.json': '{}',
    'app.mjs': `import { createServer } from 'node:http';
      import { rename, rm, writeFile } from 'node:fs/promises';
      createServer(async (_, res) => {
        await writeFile('db.json', '{}');
        await writeFile('sessions/a.json.123', '{}');
        await rename('sessions/a.json.123', 'sessions/a.json');
        await rm('sessions/old.json');
        res.end();
      }).listen(process.env.PORT);`,
  });
  const cluster = await startCluster({ folder, app: 'app.mjs', nodes: 1, flags: ['--watch'] });
  await fetchOnce(cluster.url);
  writeFileSync(join(folder, 'settings.json'), '{}');
  await printed(cluster, 'changed: the nodes');
  expect(changesOf(cluster)).toEqual(['settings.json']);
});

describe('Vite in middleware mode', () => {
  async function startVite(hmr: string, port: string): Promise<SpawnedCluster> {
    const folder = folderWith({
      'index.html': '<p>shop</p>',
      'src/page.js': '',
      'routes.mjs': '',
      'app.mjs': `import http from 'node:http';
        import express from 'express';
        import { createServer } from 'vite';
        import './routes.mjs';
        const app = express();
        const server = http.createServer(app);
        const options = { configFile: false, cacheDir: '.cache', server: { middlewareMode: true, hmr: ${hmr} } };
        app.use((await createServer(options)).middlewares);
        server.listen(${port});`,
    });
    const flags = ['--preset', 'development'];
    return await startCluster({ folder, app: 'app.mjs', nodes: 2, flags, env: { NODE_ENV: 'development' } });
  }

  test("is named with its remedy if it opens a port, and that port is not taken for the app's site", async () => {
    const cluster = await startVite(`{ host: '127.0.0.1', port: ${await reservePort()} }`, '3000');
    expect((await fetchOnce(cluster.url)).body).toContain('shop');
    expect(await operate(cluster, 'status')).toMatch(/^vite: .*hmr: \{ server \}.*--nodes 1$/m);
  });

  test("reloads for every user with that remedy, and only the server's own modules restart the nodes", async () => {
    const cluster = await startVite('{ server }', 'process.env.PORT');
    for (let count = 0; count < 24; count += 1) {
      const user = new Client(cluster.url);
      onTestFinished(() => user.close());
      await user.get('/');
      const [, token] = /const wsToken = "([^"]+)"/.exec((await user.get('/@vite/client')).body) ?? [];
      const cookie = [...user.cookies].map((pair) => pair.join('=')).join('; ');
      const socket = new WebSocket(`${cluster.url}/?token=${token}`, 'vite-hmr', {
        origin: cluster.url,
        headers: { cookie },
      });
      await once(socket, 'open');
      socket.terminate();
    }
    expect(await operate(cluster, 'status')).not.toContain('vite:');
    for (const name of ['src/page.js', 'routes.mjs']) writeFileSync(join(cluster.folder, name), '// changed');
    await printed(cluster, 'changed: the nodes');
    expect(changesOf(cluster)).toEqual(['routes.mjs']);
  });
});

test('a reload follows the link to a release whose main file is the same', async () => {
  const app =
    "require('node:http').createServer((_, res) => res.end(require('./word.json'))).listen(process.env.PORT);";
  const folder = folderWith({ 'a/app.cjs': app, 'a/word.json': '"a"', 'b/app.cjs': app, 'b/word.json': '"b"' });
  const current = join(folder, 'current');
  symlinkSync('a', current);
  const cluster = await startCluster({ folder, app: 'current/app.cjs', nodes: 1 });
  rmSync(current);
  symlinkSync('b', current);
  await operate(cluster, 'reload');
  expect((await fetchOnce(cluster.url)).body).toBe('b');
  expect(await operate(cluster, 'reload')).toContain('nothing has changed');
});
