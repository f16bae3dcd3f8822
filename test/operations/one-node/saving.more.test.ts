import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client, fetchOnce } from '../../support/client.ts';
import { killEveryProcess, movedTo, savedFiles } from '../../support/full-stop.ts';
import { killSupervisor } from '../../support/reattachment.ts';
import { logsInSharedMemory } from '../../support/shared-memory.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { command, folderWith, startByDefault } from './app-folder.ts';

const serve = `require('node:http').createServer((req, res) => res.end(String(process.pid))).listen(process.env.PORT);`;

/** Its listener for SIGTERM signs all users out if there is a file `clear`. Otherwise it does nothing, and the app never exits. */
const lingering = `const session = require('express-session');
const store = new session.MemoryStore();
require('express')()
  .use(session({ secret: 'one secret', store, resave: false, saveUninitialized: false }))
  .get('/', (req, res) => res.json((req.session.visits = (req.session.visits ?? 0) + 1)))
  .listen(process.env.PORT);
process.on('SIGTERM', () => setInterval(() => require('node:fs').existsSync('clear') && store.clear(() => process.exit()), 20));`;

const lingeringFlags = ['--adopt-sessions', 'on', '--kill-timeout', '10m'];

/** Begins a stop, and resolves when that has saved the sessions while the app still runs. */
async function stopLingering() {
  const cluster = await startByDefault(folderWith(lingering), { flags: lingeringFlags });
  const ann = new Client(cluster.url);
  await ann.get('/');
  cluster.supervisor.kill('SIGTERM');
  await waitUntil(() => savedFiles(cluster).some((name) => !name.endsWith('.part')), { what: 'the saved sessions' });
  return { cluster, ann };
}

test('a stop says that it waits for the app, and has saved the sessions if its container is killed meanwhile', async () => {
  const { cluster, ann } = await stopLingering();
  await waitUntil(() => /waiting for the app's listener for SIGTERM.*--kill-timeout/.test(cluster.output()));
  await killEveryProcess(cluster);
  for (const log of logsInSharedMemory(cluster.folder)) rmSync(log, { recursive: true });
  const next = await startByDefault(cluster.folder, { flags: lingeringFlags });
  expect((await movedTo(next, ann).get('/')).body).toBe('2');
});

test('a stop saves what the app changes of its sessions while it ends', async () => {
  const { cluster, ann } = await stopLingering();
  writeFileSync(join(cluster.folder, 'clear'), '');
  expect(await cluster.ended()).toBe(0);
  const next = await startByDefault(cluster.folder, { flags: lingeringFlags });
  expect((await movedTo(next, ann).get('/')).body).toBe('1');
  expect(next.events.map(({ event }) => event)).not.toContain('sessions-set-aside');
});

test('an app has more than two seconds to save, also in a stop without a supervisor', async () => {
  const saving = `process.on('SIGTERM', () => setTimeout(() => process.exit(require('node:fs').writeFileSync('saved', '')), 2_500));`;
  const cluster = await startByDefault(folderWith(serve + saving));
  await killSupervisor(cluster);
  expect((await command(cluster, 'stop')).code).toBe(0);
  expect(existsSync(join(cluster.folder, 'saved'))).toBe(true);
});

test('an app that is still starting gets its signal at Ctrl-C, and a second Ctrl-C ends it at once', async () => {
  const migrating = `const { writeFileSync } = require('node:fs');
process.on('SIGTERM', () => writeFileSync('signalled', ''));
setInterval(() => writeFileSync('migrating', ''), 20);`;
  const cluster = await startByDefault(folderWith(migrating), { waitReady: false, flags: ['--kill-timeout', '10m'] });
  await waitUntil(() => /not ready yet.*only Ctrl-C or --ready-timeout/.test(cluster.output()));
  await waitUntil(() => existsSync(join(cluster.folder, 'migrating')));
  cluster.supervisor.kill('SIGINT');
  await waitUntil(() => cluster.output().includes("waiting for the app's listener"));
  expect(existsSync(join(cluster.folder, 'signalled'))).toBe(true);
  cluster.supervisor.kill('SIGINT');
  expect(await cluster.ended()).toBe(130);
  expect(cluster.pids()).toEqual([]);
});

test('--watch restarts once, although the app saves through open() when it ends', async () => {
  const saving = `process.on('SIGTERM', async () => {
  const file = await require('node:fs/promises').open('db.json', 'w');
  await file.writeFile(String(Date.now()));
  process.exit();
});`;
  const folder = folderWith(serve + saving);
  writeFileSync(join(folder, 'db.json'), '0');
  const cluster = await startByDefault(folder, { flags: ['--preset', 'development'] });
  const restarts = (): number => cluster.events.filter(({ change }) => change === 'restarted').length;
  appendFileSync(join(folder, 'app.cjs'), '\n');
  await waitUntil(() => restarts() === 1);
  const { body: pid } = await fetchOnce(cluster.url);
  expect(readFileSync(join(folder, 'db.json'), 'utf8')).not.toBe('0');
  // As if the watch saw that save only after the new worker has started.
  appendFileSync(join(folder, 'db.json'), '\n');
  await spanOf(2_000);
  expect([restarts(), (await fetchOnce(cluster.url)).body]).toEqual([1, pid]);
});

test('a restart and a reload leave the only node serving if the code has a typo', async () => {
  const busy = `(async () => { for (;;) await require('node:fs/promises').writeFile('busy', ''); })();`;
  const cluster = await startByDefault(folderWith(serve + busy), { flags: ['--kill-timeout', '100ms'] });
  const { body: pid } = await fetchOnce(cluster.url);
  writeFileSync(join(cluster.folder, 'app.cjs'), `${serve}\nconst typo = ;`);
  for (const words of [['restart'], ['restart', 'n1'], ['reload']]) {
    const { code, stderr } = await command(cluster, ...words);
    expect([words, code, stderr]).toEqual([
      words,
      1,
      expect.stringMatching(/does not start in a trial:\s+SyntaxError/),
    ]);
  }
  expect((await fetchOnce(cluster.url)).body).toBe(pid);

  // The trial of an app that writes files in a loop comes to its verdict too.
  writeFileSync(join(cluster.folder, 'app.cjs'), serve + busy);
  expect((await command(cluster, 'deploy')).stdout).toContain('has run in a trial until it listened');
  expect((await fetchOnce(cluster.url)).body).not.toBe(pid);
});
