import fs, { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { emptyRecord, nodeIdAt, type SessionId } from '@limpet/core';
import { type Engine, randomRequestId, safe } from '@limpet/session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { SessionLocks } from './session-locks.ts';

const handle = emptyRecord('ann' as SessionId);

/** The workers of one machine, with a store whose reads the test may let fail. */
function start() {
  const sockets = mkdtempSync(join(tmpdir(), 'limpet-locks-'));
  onTestFinished(() => {
    vi.restoreAllMocks();
    syncBuiltinESMExports();
    rmSync(sockets, { recursive: true });
  });
  const open = vi.fn(async () => handle);
  const engine = { open, close() {}, safe: () => safe } as unknown as Engine;
  const workerAt = (place: number) => {
    const locks = new SessionLocks({ node: nodeIdAt(place), incarnation: 1, sockets }, { allMachines: false }, engine);
    return { acquire: (waitMs = 0) => locks.acquire(handle, randomRequestId(), waitMs) };
  };
  const lockFiles = () => readdirSync(sockets).filter((name) => name.startsWith('lock-'));
  const die = (place: number) => rmSync(join(sockets, `n${place}.1.holder`));
  return { sockets, open, workerAt, lockFiles, die };
}

test('gives a session to one worker at a time, and writes no byte for that, so that a full disk does no harm', async () => {
  const { sockets, workerAt } = start();
  const release = await workerAt(1).acquire();
  expect([release, await workerAt(2).acquire()]).toEqual([expect.any(Function), null]);
  expect(readdirSync(sockets).map((name) => fs.lstatSync(join(sockets, name)).blocks)).toEqual([0, 0, 0]);
  release?.();
  expect(await workerAt(2).acquire(60_000)).not.toBeNull();
});

test('fails only the request whose read of the store has failed', async () => {
  const { open, workerAt } = start();
  const worker = workerAt(1);
  open.mockRejectedValueOnce(new Error('no reply'));
  await expect(worker.acquire()).rejects.toThrow('no reply');
  expect(await worker.acquire()).not.toBeNull();
  expect(open).toHaveBeenCalledTimes(2);
});

test("gives a dead worker's lock to only one of two workers that remove it at once", async () => {
  const { workerAt, lockFiles, die } = start();
  await workerAt(1).acquire();
  die(1);
  const { unlinkSync } = fs;
  let other: Promise<unknown> | null = null;
  // The other worker tries between this one's last look at the file and its removal.
  vi.spyOn(fs, 'unlinkSync').mockImplementationOnce((path) => {
    other = workerAt(3).acquire();
    unlinkSync(path);
  });
  syncBuiltinESMExports();
  expect([await workerAt(2).acquire(), await other]).toEqual([expect.any(Function), null]);
  expect([other, lockFiles().length]).toEqual([expect.any(Promise), 1]);
});
