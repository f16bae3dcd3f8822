import fs, { mkdtempSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type CommitInput, emptyInput } from '@limpet/core';
import { encode, randomRequestId, type SessionHandle, type Verdict } from '@limpet/session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeFiles } from '../files/log-files.ts';
import { EngineWorker, ring } from './workers.test-suite.ts';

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
  return { users: users as [SessionHandle, ...SessionHandle[]], commit, nextSync, fsync };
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

test('a sign-out is not acknowledged if the disk fails', async () => {
  const { users, commit, nextSync } = await start();
  const verdict = commit(users[0], { destroy: true });
  (await nextSync())(new Error('EIO'));
  expect(await verdict).toMatchObject({ kind: 'unknown' });
});
