import { accessSync, constants, statfsSync } from 'node:fs';
import { totalmem } from 'node:os';
import type { Config } from '@limpet/config';
import { attempt, liveShares } from '@limpet/core';

export const sharedMemory = '/dev/shm';
const mib = 1024 ** 2;
/** Room for some 100,000 sessions and their compaction. Docker gives a container 64 MB by default. */
const freeBytesMin = 256 * mib;
/** With this much room the loaded sessions take 70 % of the log's limit. */
const growthFactor = 1.6;
/** The types of tmpfs and ramfs in statfs(2). Their files count towards the memory limit of a container. */
const memoryFileSystems = [0x01021994, 0x858458f6];
/** The rest is for the workers: the app, and an index of 100 bytes for each session in every one of them. */
const memoryShare = 1 / 4;

export interface LogLocation {
  readonly directory: string;
  /** A warning for the operator, or null. */
  readonly warning: string | null;
}

export interface LogLocationFacts {
  /** The folder in the run directory that takes the log otherwise. */
  readonly fallback: string;
  /** In shared memory; null where there is none. */
  readonly freeBytes: number | null;
  /** Size of the sessions that are about to be loaded. */
  readonly loadBytes: number;
}

/** Chooses the directory for the session log. */
export function decideLogLocation(
  {
    sessionLog,
    sessionSyncMs,
    sessionLogBytes,
    keepSessions,
  }: Pick<Config, 'sessionLog' | 'sessionLogBytes' | 'sessionSyncMs' | 'keepSessions'>,
  { fallback, freeBytes, loadBytes }: LogLocationFacts,
): LogLocation {
  // Syncing shared memory would keep nothing.
  if (sessionLog !== null || sessionSyncMs > 0) return { directory: sessionLog ?? fallback, warning: null };
  const inRunDirectory = (why: string): LogLocation => ({
    directory: fallback,
    warning: `the session log is in ${fallback}, because ${why}; --session-log <dir> sets another directory`,
  });
  if (freeBytes === null) return inRunDirectory(`there is no writable ${sharedMemory}`);
  const needed = Math.max(Math.min(freeBytesMin, sessionLogBytes ?? freeBytesMin), growthFactor * loadBytes);
  if (freeBytes >= needed) return { directory: sharedMemory, warning: null };
  const little = `${sharedMemory} has only ${Math.floor(freeBytes / mib)} MB free, less than ${Math.ceil(needed / mib)} MB`;
  if (keepSessions) return inRunDirectory(little);
  return {
    directory: sharedMemory,
    warning: `${little}; the session log is stored there anyway, because --keep-sessions off keeps sessions off the disk`,
  };
}

/**
 * The budget of a log without `--session-log-bytes`. It holds on a disk too, which the app's data needs. It is raised for loaded sessions
 * that could not be changed under it.
 */
export function defaultLogBytes(memoryBytes: number, loadedBytes: number): number {
  const bytes = Math.floor(memoryShare * memoryBytes);
  return loadedBytes > liveShares.change * bytes ? Math.ceil(loadedBytes / 0.7) : bytes;
}

/** The memory of this machine or container, in bytes. */
export const machineMemory = (): number => Math.min(totalmem(), process.constrainedMemory() || totalmem());

/** Whether the files in this folder take memory. */
export const isInMemory = (folder: string): boolean =>
  attempt(() => memoryFileSystems.includes(statfsSync(folder).type), false);

/** In bytes; null where this process cannot write there. */
export function freeSharedMemory(): number | null {
  try {
    accessSync(sharedMemory, constants.W_OK);
    const { bavail, bsize } = statfsSync(sharedMemory);
    return bavail * bsize;
  } catch {
    return null;
  }
}
