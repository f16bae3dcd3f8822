import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client, fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const root = fileURLToPath(new URL('../../..', import.meta.url));

function project(files: Readonly<Record<string, string>>): string {
  const folder = temporaryFolder();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  }
  return folder;
}

const serving = (body: string, port = 'process.env.PORT'): string =>
  `import { createServer } from 'node:http'; createServer(async (req, res) => res.end(${body})).listen(${port});`;
/** A launcher that Limpet does not know, and whose event loop is blocked. */
const launcher = "require('node:child_process').execSync('node server.mjs', { stdio: 'inherit' });";
const messagesOf = ({ events }: SpawnedCluster, kind: string): readonly unknown[] =>
  events.filter(({ event }) => event === kind).map(({ message, reason }) => message ?? reason);

test('runs npm start with tsx and a preload, and deploys another folder by its own script', async () => {
  const manifest = (version: string) =>
    JSON.stringify({ type: 'module', version, scripts: { start: `ROLE=r${version} tsx main.ts a${version}` } });
  const main = `import { Kind } from './kind';
    ${serving("[Kind.Shop, process.env.ROLE, process.argv[2], (globalThis as any).agent, process.cwd().endsWith('next')].join()")}`;
  const sources = {
    'main.ts': main,
    'kind.ts': "export enum Kind { Shop = 'shop' }",
    'agent.cjs': "globalThis.agent = 'traced';",
  };
  const next = Object.entries(sources).map(([name, text]) => [`next/${name}`, text]);
  const folder = project({
    ...sources,
    ...Object.fromEntries(next),
    'package.json': manifest('1'),
    'next/package.json': manifest('2'),
  });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  const cluster = await startCluster({
    app: 'npm start',
    folder,
    nodes: 1,
    env: { NODE_OPTIONS: '--require ./agent.cjs' },
  });
  expect((await fetchOnce(cluster.url)).body).toBe('shop,r1,a1,traced,false');
  await operate(cluster, 'deploy', join(folder, 'next'), '--over', '0');
  expect((await fetchOnce(cluster.url)).body).toBe('shop,r2,a2,traced,true');
});

test('keeps the sessions of a build that has a traced copy of Limpet', async () => {
  const visits = 'await getSession().then((own) => String((own.visits = (own.visits ?? 0) + 1)))';
  const folder = project({ 'server.mjs': `import { getSession } from 'limpet/next'; ${serving(visits)}` });
  const copy = join(folder, 'node_modules/limpet');
  for (const part of ['package.json', 'packages/limpet/bundle'])
    cpSync(join(root, part), join(copy, part), { recursive: true, filter: (path) => !/\/types$|\.map$/.test(path) });
  rmSync(join(copy, 'packages/limpet/bundle/preload.js'));
  symlinkSync(join(root, 'node_modules/cookie'), join(folder, 'node_modules/cookie'));
  const cluster = await startCluster({ app: 'server.mjs', folder, nodes: 1 });
  const client = new Client(cluster.url);
  expect((await client.get('/')).body).toBe('1');
  await cluster.kill('n1');
  await cluster.settled();
  expect((await client.get('/')).body).toBe('2');
  client.close();
});

test('ends the start at once if a child of the app serves on the port, and names the command that works', async () => {
  const folder = project({ 'launch.cjs': launcher, 'server.mjs': serving("'child'") });
  const cluster = await startCluster({
    app: 'launch.cjs',
    folder,
    nodes: 2,
    flags: ['--ready-timeout', '1h'],
    waitReady: false,
  });
  expect(await cluster.ended()).toBe(1);
  expect(messagesOf(cluster, 'warning')).toEqual([
    expect.stringMatching(/is a launcher.*: limpet start --as-is 'node launch\.cjs'$/),
  ]);
  expect(messagesOf(cluster, 'start-failed')).toEqual([]);
  await waitUntil(() => cluster.pids().length === 0, { what: 'the end of the child' });
});

test('names a child that listens on another port, and lets the app go on', async () => {
  const app = `import { spawn } from 'node:child_process'; import { once } from 'node:events';
    spawn('node', ['server.mjs']);
    await once(process, 'SIGUSR2');
    ${serving("'app'")}`;
  const folder = project({ 'app.mjs': app, 'server.mjs': serving("'helper'", "0, '127.0.0.1'") });
  const cluster = await startCluster({ app: 'app.mjs', folder, nodes: 1, waitReady: false });
  await waitUntil(() => messagesOf(cluster, 'warning').length > 0, { what: 'the hint' });
  expect(messagesOf(cluster, 'warning')).toEqual([
    expect.stringMatching(/on port (\d+)\..*limpet start --as-is 'node app\.mjs' --app-port \1$/),
  ]);
  await cluster.kill('n1', 'SIGUSR2');
  await cluster.settled();
});

test('gives a node that has waited for its turn the ready timeout, and no more', async () => {
  // The app counts its own time, so a slow machine can only make it count less.
  const app = `import { appendFileSync } from 'node:fs';
    setInterval(() => appendFileSync(process.env.LIMPET_NODE + '.' + process.pid, 'x'), 100);
    appendFileSync('starts', process.env.LIMPET_NODE + '.' + process.pid + ' ');
    if (process.env.LIMPET_NODE === 'n1') (await import('node:http')).createServer().listen(process.env.PORT);`;
  const folder = project({ 'app.mjs': app, starts: '' });
  const cluster = await startCluster({
    app: 'app.mjs',
    folder,
    nodes: 2,
    flags: ['--ready-timeout', '20s'],
    waitReady: false,
  });
  const starts = () => readFileSync(join(folder, 'starts'), 'utf8').trim().split(' ');
  await waitUntil(() => /n2[^\n]*within 20 s/.test(cluster.output()), { what: 'the failure of n2' });
  expect(readFileSync(join(folder, starts()[1] ?? ''), 'utf8').length).toBeLessThan(300);
  expect(starts()[1]).toMatch(/^n2/);
});
