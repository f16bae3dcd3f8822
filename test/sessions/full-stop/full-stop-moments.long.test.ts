import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { eventOf, killEveryProcess, movedTo, savedFiles, savedSegment, usersAt } from '../../support/full-stop.ts';
import { createUsers } from '../../support/load/load.ts';
import { checkAll, killSupervisor } from '../../support/reattachment.ts';
import { logsInSharedMemory } from '../../support/shared-memory.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** The supervisor kills itself before or after a file gets a name. `isStop`: during a stop, else during the start. */
const moments = [
  { at: 'before=session-log.json', isStop: false },
  { at: 'after=session-log.json', isStop: false },
  { at: 'before=part$', isStop: false },
  { at: 'before=saved-[^.]*$', isStop: true },
  { at: 'after=saved-[^.]*$', isStop: true },
];

test('keeps every write when all processes are killed at three moments of a start and two of a stop', async () => {
  const first = await startCluster({ nodes: 2 });
  let users = await createUsers(first.url, 100);
  await first.stop();
  const { folder } = first;
  for (const { at, isStop } of moments) {
    const hook = `--import=${new URL(`../../fixtures/kill-at-rename.mjs?${at}`, import.meta.url).href}`;
    const attempt = await startCluster({
      folder,
      nodes: 2,
      waitReady: isStop,
      through: ([node = '', ...rest]) => [node, hook, ...rest],
    });
    if (isStop) {
      users = usersAt(attempt, users);
      await checkAll(users);
    }
    await (isStop ? attempt.stop() : attempt.ended());
    expect(attempt.supervisor.signalCode, at).toBe('SIGKILL');
    await killEveryProcess(attempt);
  }
  const last = await startCluster({ folder, nodes: 3 });
  expect(eventOf(last, 'sessions-loaded')).toMatchObject({ sessions: 100, missing: 0 });
  await checkAll(usersAt(last, users));
  expect([savedFiles(last), logsInSharedMemory(folder).length]).toEqual([[], 1]);
});

test('finds a --session-log among other files, in a reattachment that names another folder and in a start after the orphans have ended', async () => {
  const place = temporaryFolder();
  chmodSync(place, 0o755);
  writeFileSync(join(place, 'notes.txt'), 'not ours');
  const flags = ['--session-log', place, '--session-sync', '100ms'];
  const first = await startCluster({ nodes: 2, flags });
  const { folder } = first;
  const users = await createUsers(first.url, 20);
  const { stdout } = await runLimpet(['sessions', '--top', '--run-dir', first.runDir]);
  expect(stdout).toMatch(new RegExp(`session log: [\\d.]+ \\w+, [\\d.]+ \\w+ live, in ${place}/limpet-log-`));
  await killSupervisor(first);
  const second = await startCluster({ folder, nodes: 2, flags: ['--session-log', join(folder, 'other')] });
  expect(eventOf(second, 'adopted')?.differences).toContainEqual(
    expect.objectContaining({ option: 'sessionLog', takes: 'stop' }),
  );
  await second.kill('n1');
  expect((await second.settled()).sessionLog?.folder).toContain(place);
  await checkAll(users);
  // The workers get their signal before their links close, as they may just after the supervisor's death.
  second.supervisor.kill('SIGSTOP');
  const orphans = () => [...first.pids(), ...second.pids()];
  for (const pid of orphans()) process.kill(pid, 'SIGTERM');
  await killSupervisor(second);
  await waitUntil(() => orphans().length === 0, { what: 'the orphans to end' });
  await checkAll(usersAt(await startCluster({ folder, nodes: 2 }), users));
  expect(readdirSync(place)).toEqual(['notes.txt']);
});

test('ends and counts a session that has passed its idle limit while the cluster was down', async () => {
  // Long enough that a slow stop does not let the session expire before it is saved.
  const flags = ['--idle', '4s'];
  const first = await startCluster({ nodes: 2, flags });
  const client = new Client(first.url);
  await client.post('/login', 'Ida');
  await first.stop();
  const stoppedAt = Date.now();
  await waitUntil(() => Date.now() - stoppedAt > 4_800, { what: 'the idle limit to pass' });
  const second = await startCluster({ folder: first.folder, nodes: 2, flags });
  expect(eventOf(second, 'sessions-loaded')).toMatchObject({ sessions: 0, expired: 1, missing: 0 });
  expect((await movedTo(second, client).get('/api/me')).json().name).toBe(null);
});

test('with --keep-sessions off, a stop saves nothing, and a start neither loads nor deletes saved sessions', async () => {
  const flags = ['--keep-sessions', 'off'];
  const first = await startCluster({ nodes: 2 });
  const client = new Client(first.url);
  await client.post('/login', 'Olga');
  await first.stop();
  const kept = savedFiles(first);
  const second = await startCluster({ folder: first.folder, nodes: 2, flags });
  expect((await movedTo(second, client).get('/api/me')).json().name).toBe(null);
  expect(eventOf(second, 'sessions-loaded')).toBe(undefined);
  await new Client(second.url).post('/login', 'Otto');
  await second.stop();
  expect(eventOf(second, 'sessions-saved')).toBe(undefined);
  expect([savedFiles(second), logsInSharedMemory(second.folder)]).toEqual([kept, []]);

  // The cluster went on after they were written: they are old, and never loaded as if they were new.
  const third = await startCluster({ folder: first.folder, nodes: 2 });
  expect(eventOf(third, 'sessions-set-aside')?.why).toMatch(/out of date/);
  expect(savedFiles(third)).toEqual(kept.map((name) => `${name}.old`));
  expect((await movedTo(third, client).get('/api/me')).json().name).toBe(null);
});

test('starts with a truncated log and one of a future format, and says what is missing', async () => {
  const flags = ['--store', 'memory'];
  const before = await startCluster({ nodes: 2, flags });
  await createUsers(before.url, 30);
  await before.stop();
  const [cut, toCome] = [savedSegment(before), join(before.runDir, 'sessions', `saved-${'f'.repeat(16)}`)];
  writeFileSync(cut, readFileSync(cut).subarray(0, 96));
  mkdirSync(toCome);
  writeFileSync(join(toCome, 'manifest.json'), '{"format":7}');

  const after = await startCluster({ folder: before.folder, nodes: 2, flags });
  const aside = after.events.filter(({ event }) => event === 'sessions-set-aside');
  expect(aside.map(({ why }) => why)).toEqual([
    expect.stringContaining('format 7, and this version of Limpet reads format 1'),
    expect.stringMatching(/bytes, \d+ were written/),
  ]);
  const loaded = eventOf(after, 'sessions-loaded');
  expect(loaded?.sessions).toBe(0);
  expect(loaded?.missing).toBe(30);
  expect(savedFiles(after).map((file) => file.split('.').at(-1))).toEqual(['damaged', 'unknown']);
});

test('fails a start that cannot write its first view, and keeps the sessions for the next', async () => {
  const before = await startCluster({ nodes: 2 });
  const client = new Client(before.url);
  await client.post('/login', 'Eve');
  await before.stop();
  const kept = savedFiles(before);
  const draft = join(before.runDir, 'views.json.new');
  mkdirSync(draft);
  const failed = await startCluster({ folder: before.folder, nodes: 2, waitReady: false });
  expect(await failed.ended()).toBe(1);
  expect(savedFiles(before)).toEqual(kept);
  rmSync(draft, { recursive: true });
  const after = await startCluster({ folder: before.folder, nodes: 2 });
  expect((await movedTo(after, client).get('/api/me')).json().name).toBe('Eve');
});

test('keeps the sessions over a kill of the supervisor, a reattachment and a full stop', async () => {
  const first = await startCluster({ nodes: 2 });
  const client = new Client(first.url);
  await client.post('/login', 'Nia');
  first.supervisor.kill('SIGKILL');
  await waitUntil(() => first.supervisor.signalCode === 'SIGKILL', { what: 'the end of the supervisor' });
  const second = await startCluster({ folder: first.folder, nodes: 2 });
  expect(eventOf(second, 'adopted')).toBeDefined();
  const there = movedTo(second, client);
  await there.post('/api/counter');
  expect(await second.stop()).toBe(0);
  expect(eventOf(second, 'sessions-saved')).toMatchObject({ sessions: 1, unsaved: 0 });
  const third = await startCluster({ folder: first.folder, nodes: 2 });
  expect((await movedTo(third, there).get('/api/me')).json()).toMatchObject({ name: 'Nia', count: 1 });
});
