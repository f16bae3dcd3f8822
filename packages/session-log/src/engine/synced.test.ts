import fs, { mkdtempSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CommitInput, emptyInput, reserveShare, type SessionId } from '@limpet/core';
import { encode, randomRequestId, type SessionHandle, type Verdict } from '@limpet/session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeFiles } from '../files/log-files.ts';
import { EngineWorker, ring, view } from './workers.test-suite.ts';

const setting = (name: string, value: unknown): Partial<CommitInput> => ({
  change: { set: new Map([[name, encode(name, value)]]), remove: [] },
});

/** A worker whose log is synced to a disk that the test controls. */
async function start() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const [worker, other] = ring.map((node) => new EngineWorker(folder, node, nodeFiles, undefined, true)) as [
    EngineWorker,
    EngineWorker,
  ];
  for (const one of [other, worker]) one.turn();
  const { engine, log } = worker;
  function commit(handle: SessionHandle, input: Partial<CommitInput>): Verdict | Promise<Verdict> {
    return engine.commit(handle, randomRequestId(), { ...emptyInput, ...input });
  }
  const users = Array.from({ length: 20 }, () => engine.create(engine.mint(null), randomRequestId()));
  for (const user of users) expect(commit(user, setting('user', 'ann'))).toEqual({ kind: 'safe' });
  await log.sync();
  const syncs: ((error: Error | null) => void)[] = [];
  const fsync = vi.spyOn(fs, 'fsync').mockImplementation((_, done) => void syncs.push(done));
  syncBuiltinESMExports();
  onTestFinished(() => {
    fsync.mockRestore();
    syncBuiltinESMExports();
  });
  const nextSync = () => vi.waitFor(() => syncs.shift() ?? expect.unreachable(), { timeout: 60_000 });
  return { users: users as [SessionHandle, ...SessionHandle[]], commit, nextSync, fsync, engine };
}

test.each([
  ['ends its session', { destroy: true }],
  ['empties an attribute', setting('user', null)],
  ['removes an attribute', { change: { set: new Map(), remove: ['user'] } }],
])('a sign-out that %s waits for the disk', async (_, input) => {
  const { users, commit, nextSync } = await start();
  const settled = vi.fn();
  const verdict = Promise.resolve(commit(users[0], input)).finally(settled);
  const finish = await nextSync();
  expect(settled).not.toHaveBeenCalled();
  finish(null);
  expect(await verdict).toEqual({ kind: 'safe' });
});

test('any other change does not wait for the disk', async () => {
  const { users, commit } = await start();
  expect(commit(users[0], setting('cart', 'a book'))).toEqual({ kind: 'safe' });
});

test('sign-outs that arrive during a sync share the next one', async () => {
  const { users, commit, nextSync, fsync } = await start();
  const [first, ...others] = users;
  const verdicts = [commit(first, { destroy: true })];
  const finish = await nextSync();
  verdicts.push(...others.map((user) => commit(user, { destroy: true })));
  finish(null);
  (await nextSync())(null);
  expect(await Promise.all(verdicts)).toEqual(users.map(() => ({ kind: 'safe' })));
  expect(fsync).toHaveBeenCalledTimes(2);
});

test('a sign-out is not acknowledged if the disk fails, nor is its repetition', async () => {
  const { users, commit, nextSync, engine, fsync } = await start();
  const verdict = commit(users[0], { destroy: true });
  (await nextSync())(new Error('EIO'));
  expect(await verdict).toMatchObject({ kind: 'unknown' });
  expect(await engine.safe(users[0], randomRequestId())).toMatchObject({ kind: 'unknown' });
  const opened = engine.open(users[0].id, randomRequestId());
  expect(opened).toBeInstanceOf(Promise);
  fsync.mockImplementation((_, done) => done(null));
  expect(await opened).toBeNull();
});

test.each([
  ['ends its session', { destroy: true }],
  ['empties an attribute', setting('user', null)],
])('after a sign-out that %s, a second click waits for the disk too, and other users do not', async (_, input) => {
  const { users, commit, nextSync, engine } = await start();
  const [ann, bob = ann] = users;
  void commit(ann, input);
  const settled = vi.fn();
  // The request of the second click opens the session later, or has had it open.
  const clicks = [engine.open(ann.id, randomRequestId()), engine.safe(ann, randomRequestId()), commit(ann, input)];
  const all = Promise.all(clicks.map((click) => Promise.resolve(click).finally(settled)));
  expect(engine.open(bob.id, randomRequestId())).toBe(bob);
  const finish = await nextSync();
  expect(settled).not.toHaveBeenCalled();
  finish(null);
  await all;
});

test('ends all sessions of a user before the first sync has ended', async () => {
  const { users, nextSync, engine, fsync } = await start();
  const ended = engine.endAll('user', encode('user', 'ann'));
  // Only this worker's part counts here: the other takes no turns, and so does not reply.
  ended.catch(() => {});
  await nextSync();
  await vi.waitFor(() => expect(users.filter(({ deleted }) => !deleted)).toEqual([]), { timeout: 60_000 });
  expect(fsync.mock.calls.length).toBeLessThan(3);
});

/** A worker whose sessions take 70 % of its synced log. `overwrite` changes one of them, and expects that to be saved. */
function startCrowded() {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-log-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const bytesMax = 4 * 1024 * 1024;
  const [worker, other] = ring.map((node) => new EngineWorker(folder, node, nodeFiles, bytesMax, true)) as [
    EngineWorker,
    EngineWorker,
  ];
  for (const one of [other, worker]) one.turn();
  const ids: SessionId[] = [];
  while (worker.log.sizes.live < 0.7 * bytesMax) ids.push(worker.request(null, 5_000).id);
  const overwrite = (at: number) => worker.request(ids[(at * at * 7_919) % ids.length] ?? null, 5_000);
  return { worker, other, overwrite, bytesMax, folder };
}

test('a crowded log frees many segments with one sync', async () => {
  const { worker, overwrite, bytesMax } = startCrowded();
  for (let at = 0; worker.log.sizes.log < 0.82 * bytesMax; at += 1) overwrite(at);
  const unlink = vi.spyOn(nodeFiles, 'unlinkSync');
  onTestFinished(() => unlink.mockRestore());
  while (worker.log.maintenance.compact(64 * 1024));
  expect(unlink).not.toHaveBeenCalled();
  await worker.log.sync();
  expect(unlink.mock.calls.length).toBeGreaterThan(10);
});

test('the log of a worker that has ended is freed by many segments with one sync, and leaves room for writes', async () => {
  const { worker, other, bytesMax, folder } = startCrowded();
  const id = other.request(null, 5_000).id;
  worker.engine.stop();
  const { [ring[0]]: _, ...members } = view.members;
  other.engine.enter({ ...view, number: 2, ring: [ring[1]], members });
  const filesOf = () => fs.readdirSync(join(folder, `${ring[0]}.1`)).length;
  const before = filesOf();
  // No sync in the background can end within this loop.
  for (let turns = 0; turns < 100; turns += 1) other.turn();
  expect([filesOf(), other.log.room.has('change', bytesMax / 20)]).toEqual([before, true]);
  // The ended worker needs no part of the reserve.
  expect(other.log.maintenance.freeingBytes).toBeGreaterThan((reserveShare * bytesMax) / 2);
  other.request(id, 5_000);
  await other.log.sync();
  expect(before - filesOf()).toBeGreaterThan(10);
});

test('a crowded log refuses no write that grows nothing, however slow the background sync is, and stays within its limit', () => {
  const { worker, overwrite, bytesMax } = startCrowded();
  const steps: string[] = [];
  const spies = [
    vi.spyOn(fs, 'fsyncSync').mockImplementation(() => void steps.push('sync')),
    vi.spyOn(nodeFiles, 'unlinkSync').mockImplementation((path) => {
      steps.push('delete');
      rmSync(path);
    }),
  ];
  syncBuiltinESMExports();
  onTestFinished(() => {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  });
  // No sync in the background can end within this loop.
  for (let at = 0; at < 1_500; at += 1) {
    overwrite(at);
    if (at % 5 === 0) worker.turn();
    expect(worker.log.sizes.log).toBeLessThan(bytesMax);
  }
  expect([...new Set(steps)]).toEqual(['sync', 'delete']);
});

test('refuses writes instead of blocking all the time for a disk that cannot keep up', () => {
  const { worker, overwrite } = startCrowded();
  const slow = vi.spyOn(fs, 'fsyncSync').mockImplementation(() => {
    worker.nowMs += 1_000;
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    slow.mockRestore();
    syncBuiltinESMExports();
  });
  const sinceMs = worker.nowMs;
  expect(() => {
    for (let at = 0; at < 1_500; at += 1) overwrite(at);
  }).toThrow('unwritable');
  const blockedMs = worker.nowMs - sinceMs;
  worker.nowMs += blockedMs;
  overwrite(0);
  expect(worker.nowMs - sinceMs).toBeGreaterThan(2 * blockedMs);
});
