import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { eventOf, killEveryProcess, movedTo, savedFiles, savedSegment, usersAt } from '../../support/full-stop.ts';
import { totalsOf } from '../../support/load/checker.ts';
import { createUsers, readOnce, startLoad } from '../../support/load/load.ts';
import { logsInSharedMemory, savedWordFor } from '../../support/shared-memory.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('keeps every acknowledged write over a stop under load and a start with fewer nodes', async () => {
  const before = await startCluster({ nodes: 3 });
  const users = await createUsers(before.url, 60);
  const load = startLoad(users, Number.POSITIVE_INFINITY);
  await waitUntil(() => load.requests > 600, { what: 'the load' });
  expect(await before.stop()).toBe(0);
  await load.end();
  expect(eventOf(before, 'sessions-saved')).toMatchObject({ sessions: 60, unsaved: 0 });
  expect(savedFiles(before)).toEqual([expect.stringMatching(/^saved-\w+$/)]);
  expect(logsInSharedMemory(before.folder)).toEqual([]);

  const after = await startCluster({ folder: before.folder, nodes: 2 });
  expect(eventOf(after, 'sessions-loaded')).toMatchObject({ sessions: 60, expired: 0, unverified: 0, missing: 0 });
  expect(savedFiles(after)).toEqual([]);
  // What the checks counted while the cluster was away says nothing about what it keeps.
  const failedBefore = totalsOf(users.map(({ check }) => check)).failedReads;
  for (const user of usersAt(after, users)) await readOnce(user);
  const tally = totalsOf(users.map(({ check }) => check));
  expect(tally).toMatchObject({ lost: 0, doubled: 0, failedReads: failedBefore });
  expect(tally.acknowledged).toBeGreaterThan(100);
});

test('keeps sign-ins, sign-outs, every type and a stored response over `limpet stop`', async () => {
  const before = await startCluster({ nodes: 2 });
  const [client, other] = [new Client(before.url), new Client(before.url)];
  await client.post('/login', 'Zoë');
  await client.post('/types');
  await client.post('/api/counter');
  const keyed = { headers: { 'Idempotency-Key': '"8e03978e-40d5-43dd-bc93-6894a57f9324"' } };
  const first = await client.post('/api/counter', '', keyed);
  await other.post('/login', 'Bob');
  const stolen = new Map(other.cookies);
  await other.post('/logout');
  const stopped = await runLimpet(['stop', '--run-dir', before.runDir]);
  expect([stopped.code, await before.ended()]).toEqual([0, 0]);

  // Another number of copies as well.
  const after = await startCluster({ folder: before.folder, nodes: 3 });
  const again = movedTo(after, client);
  expect((await again.get('/api/me')).json().name).toBe('Zoë');
  expect((await again.get('/types')).json()).toEqual({ changed: [], of: 12 });
  const repeated = await again.post('/api/counter', '', keyed);
  expect([repeated.status, repeated.body]).toEqual([first.status, first.body]);
  expect((await again.get('/api/counter')).json().count).toBe(2);
  const thief = new Client(after.url);
  for (const [name, value] of stolen) thief.cookies.set(name, value);
  expect((await thief.get('/api/me')).json().name).toBe(null);
});

test('counts and names a damaged record, and loads the other sessions', async () => {
  const before = await startCluster({ nodes: 2 });
  const users = await createUsers(before.url, 40);
  await before.stop();
  const [name] = savedFiles(before);
  const path = savedSegment(before);
  const bytes = readFileSync(path);
  // In the first record.
  bytes[64] = (bytes[64] ?? 0) ^ 0xff;
  writeFileSync(path, bytes);

  const after = await startCluster({ folder: before.folder, nodes: 2 });
  expect(eventOf(after, 'sessions-set-aside')).toMatchObject({ file: name, now: `${name}.damaged` });
  expect(eventOf(after, 'sessions-loaded')).toMatchObject({ sessions: 39, missing: 1 });
  expect(savedFiles(after)).toEqual([`${name}.damaged`]);
  for (const user of usersAt(after, users)) await readOnce(user);
  expect(totalsOf(users.map(({ check }) => check))).toMatchObject({ lost: 1, failedReads: 0, acknowledged: 39 });
});

test('does not return to the loaded state when all processes are killed after further writes', async () => {
  const first = await startCluster({ nodes: 2 });
  const client = new Client(first.url);
  await client.post('/login', 'Ann');
  await first.stop();
  const second = await startCluster({ folder: first.folder, nodes: 2 });
  const there = movedTo(second, client);
  expect((await there.get('/api/me')).json().name).toBe('Ann');
  await there.post('/logout');
  await killEveryProcess(second);
  const third = await startCluster({ folder: first.folder, nodes: 2 });
  expect(eventOf(third, 'sessions-loaded')).toBe(undefined);
  expect((await movedTo(third, client).get('/api/me')).json().name).toBe(null);
});

test('limpet stop exits with 1 if it cannot write, says how many sessions are unsaved and why, and keeps the log for a second stop', async () => {
  const cluster = await startCluster({ nodes: 2 });
  await createUsers(cluster.url, 20);
  rmSync(join(cluster.runDir, 'sessions'), { recursive: true, force: true });
  writeFileSync(join(cluster.runDir, 'sessions'), 'not a folder');
  const { code, stdout, stderr } = await runLimpet(['stop', '--run-dir', cluster.runDir]);
  expect([code, stdout]).toEqual([1, 'stopped\n']);
  expect(stderr).toMatch(/^limpet: 20 sessions could not be saved: ENOTDIR.*the session log stays in /);
  expect(eventOf(cluster, 'sessions-saved')).toMatchObject({
    sessions: 0,
    unsaved: 20,
    why: expect.stringContaining('ENOTDIR'),
    msg: expect.stringMatching(/^20 sessions not saved/),
  });
  rmSync(join(cluster.runDir, 'sessions'));
  expect((await runLimpet(['stop', '--run-dir', cluster.runDir])).stderr).toContain(
    `20 sessions ${savedWordFor(cluster.runDir)}`,
  );
  expect([savedFiles(cluster).length, logsInSharedMemory(cluster.folder)]).toEqual([1, []]);
});

test.each([
  { when: 'right after the first session has begun', isKilled: false, told: /^1 session not saved: ENOTDIR/ },
  // The count is known only if the next worker has been very quick.
  {
    when: 'while no worker can count the sessions',
    isKilled: true,
    told: /^(?:1 session|sessions) not saved: ENOTDIR/,
  },
])('reports a failed save, and exits with 1, at a stop $when', async ({ isKilled, told }) => {
  const cluster = await startCluster({ nodes: 1 });
  const worker = Number((await cluster.status()).nodes[0]?.pid);
  rmSync(join(cluster.runDir, 'sessions'), { recursive: true, force: true });
  writeFileSync(join(cluster.runDir, 'sessions'), 'not a folder');
  await createUsers(cluster.url, 1);
  if (isKilled) process.kill(worker, 'SIGKILL');
  cluster.supervisor.kill('SIGTERM');
  expect(await cluster.ended()).toBe(1);
  expect(eventOf(cluster, 'sessions-saved')?.msg).toMatch(told);
  rmSync(join(cluster.runDir, 'sessions'));
  expect((await runLimpet(['stop', '--run-dir', cluster.runDir])).stderr).toContain(
    `1 session ${savedWordFor(cluster.runDir)}`,
  );
});

test('`limpet stop` saves the sessions itself after the supervisor was killed', async () => {
  const before = await startCluster({ nodes: 2 });
  const client = new Client(before.url);
  await client.post('/login', 'Uma');
  before.supervisor.kill('SIGKILL');
  await waitUntil(() => before.supervisor.signalCode === 'SIGKILL', { what: 'the end of the supervisor' });
  // Without a supervisor, too, what was acknowledged is kept.
  await client.post('/api/counter');
  expect((await runLimpet(['stop', '--run-dir', before.runDir])).code).toBe(0);
  await waitUntil(() => before.pids().length === 0, { what: 'every process to end' });
  expect(savedFiles(before).length).toBeGreaterThan(0);
  const after = await startCluster({ folder: before.folder, nodes: 2 });
  expect((await movedTo(after, client).get('/api/me')).json()).toMatchObject({ name: 'Uma', count: 1 });
});
