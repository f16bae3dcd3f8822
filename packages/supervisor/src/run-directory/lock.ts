import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LimpetError } from '@limpet/core';
import { isAlive, isSupervised, openDescriptor, platform, startTimeOf, tryConnect } from '@limpet/system';
import { namesIn, readText } from '../base/files.ts';
import { findOrphans } from './find-orphans.ts';
import { type RunDirectory, readClusterFile, socketPathBytesMax } from './run-directory.ts';

/** How long a killed supervisor may take to release the lock. */
const dyingMs = 1_000;
/** The longest pause between two attempts. It is random, so that two starts that have seen each other do not meet again. */
const againMsMax = 30;
const claimPattern = /^lock\.[0-9a-f]{16}$/;

/** Holds the run directory for this process until `release`, or until the process is gone. */
export interface Lock {
  release(): Promise<void>;
}

/** Takes the run directory, or gives null when a living process holds it, also one of another container on this machine. */
export async function lockRunDirectory(run: RunDirectory): Promise<(Lock & AsyncDisposable) | null> {
  const latestMs = performance.now() + dyingMs;
  for (;;) {
    const lock = platform.hasAbstractSockets ? await lockBySockets(run) : lockByFile(join(run.path, 'lock'));
    if (lock !== null) return { ...lock, [Symbol.asyncDispose]: lock.release };
    if (performance.now() >= latestMs) return null;
    const holder = readClusterFile(run);
    if (holder !== null && isSupervised(holder)) return null;
    // The kernel is still closing the dead supervisor's descriptors, or another supervisor is just starting.
    await sleep(Math.random() * againMsMax);
  }
}

/** Takes a further lock of the run directory, or gives null at once. It does not hold against other containers. */
export const tryLock = async (run: RunDirectory, name: string): Promise<Lock | null> =>
  platform.hasAbstractSockets
    ? await listenOn(`${abstractNameOf(run)}-${name}`)
    : lockByFile(join(run.path, `lock.${name}`));

function abstractNameOf(run: RunDirectory): string {
  const { dev, ino } = statSync(run.path, { bigint: true });
  return `\0limpet-${dev.toString(36)}-${ino.toString(36)}`;
}

export function hasOtherSupervisor(run: RunDirectory): boolean {
  const holder = readClusterFile(run);
  return holder !== null && holder.pid !== process.pid && isSupervised(holder);
}

/** The error for a run directory that another process holds. */
export function inUseError(run: RunDirectory): LimpetError {
  const holder = readClusterFile(run);
  const pid = holder !== null && isSupervised(holder) ? holder.pid : 'of another container, or one that is starting';
  return new LimpetError('LIMPET_RUN_DIRECTORY_IN_USE', { dir: run.path, pid });
}

/** Whether processes that cannot be seen from here serve in the run directory. */
export const isUsedElsewhere = (run: RunDirectory): Promise<boolean> =>
  withShortPath(run, async (folder) => {
    const sockets = join(folder, 'sockets');
    if (await isListening(join(sockets, 'control'))) return true;
    const workers = namesIn(sockets).filter((name) => name.endsWith('.http'));
    if (workers.length === 0 || findOrphans(run).living.length > 0) return false;
    return (await Promise.all(workers.map((name) => isListening(join(sockets, name))))).includes(true);
  });

/**
 * On Linux the lock is two sockets, which end with their process. An abstract one, named after the directory's device and inode, is taken
 * atomically and cannot be deleted, but each network namespace has its own. So other containers find a second one in the directory.
 */
async function lockBySockets(run: RunDirectory): Promise<Lock | null> {
  const abstract = await listenOn(abstractNameOf(run));
  if (abstract === null) return null;
  const name = `lock.${randomBytes(8).toString('hex')}`;
  // Some shared folders of virtual machines cannot hold a socket.
  const claim = (await withShortPath(run, (folder) => listenOn(join(folder, name))).catch(() => null)) || null;
  const lock = {
    async release() {
      rmSync(join(run.path, name), { force: true });
      await Promise.all([claim?.release(), abstract.release()]);
    },
  };
  // Each contender listens first and asks the others then, so of two at least one sees the other.
  const isContended = (await hasOtherClaim(run, name)) || (await isUsedElsewhere(run));
  // Another contender may have taken the claim for stale in the moment before it listened.
  if (!isContended && (claim === null || existsSync(join(run.path, name)))) return lock;
  await lock.release();
  return null;
}

/** Deletes the claims of processes that have ended. */
const hasOtherClaim = (run: RunDirectory, own: string): Promise<boolean> =>
  withShortPath(run, async (folder) => {
    for (const name of namesIn(folder).filter((one) => one !== own && claimPattern.test(one))) {
      if (await isListening(join(folder, name))) return true;
      rmSync(join(folder, name), { force: true });
    }
    return false;
  });

/** Runs `act` with a path of the run directory that is short enough for its sockets. Resolves with false if there is none. */
async function withShortPath<Result>(
  run: RunDirectory,
  act: (folder: string) => Promise<Result>,
): Promise<Result | false> {
  if (Buffer.byteLength(join(run.path, 'sockets', 'n9999.999999.http')) <= socketPathBytesMax) return act(run.path);
  if (!platform.hasProc || !existsSync(run.path)) return false;
  using folder = openDescriptor(run.path, 'r');
  return await act(`/proc/self/fd/${folder.fd}`);
}

/** Null when another process listens there. */
function listenOn(path: string): Promise<Lock | null> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    server.once('error', (error: NodeJS.ErrnoException) =>
      error.code === 'EADDRINUSE' ? resolve(null) : reject(error),
    );
    server.listen({ path }, () => {
      server.unref();
      resolve({ release: () => new Promise((done) => server.close(() => done())) });
    });
  });
}

/** A stopped process counts: the kernel accepts for it until its queue is full (EAGAIN). */
const isListening = async (path: string): Promise<boolean> =>
  ['connected', 'EAGAIN'].includes(await tryConnect({ path }));

/** Elsewhere a file with the pid and the start time: a crash leaves it behind, so a holder that no longer lives does not count. */
function lockByFile(path: string): Lock | null {
  for (let attempt = 0; attempt < 2; attempt++) {
    try {
      writeFileSync(path, `${process.pid} ${startTimeOf(process.pid) ?? ''}\n`, { flag: 'wx', mode: 0o600 });
      return { release: async () => rmSync(path, { force: true }) };
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
      const [pid = '', startTime = null] = readText(path).trim().split(' ');
      if (isAlive(Number.parseInt(pid, 10), startTime)) return null;
      rmSync(path, { force: true });
    }
  }
  return null;
}
