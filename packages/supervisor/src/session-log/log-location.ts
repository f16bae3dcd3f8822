import { accessSync, constants, statfsSync } from 'node:fs';
import type { ClusterOptions } from '../settings/options.ts';

export const sharedMemory = '/dev/shm';
const mib = 1024 ** 2;
/** Room for some 100,000 sessions and their compaction. Docker gives a container 64 MB by default. */
const freeBytesMin = 256 * mib;
/** The loaded log, the workers' copies of it, and outdated records until they are compacted. */
const growthFactor = 3;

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
    sessionLog = null,
    sessionSyncMs = 0,
    keepSessions,
  }: Pick<ClusterOptions, 'sessionLog' | 'sessionSyncMs' | 'keepSessions'>,
  { fallback, freeBytes, loadBytes }: LogLocationFacts,
): LogLocation {
  // Syncing shared memory would keep nothing.
  if (sessionLog !== null || sessionSyncMs > 0) return { directory: sessionLog ?? fallback, warning: null };
  const inRunDirectory = (why: string): LogLocation => ({
    directory: fallback,
    warning: `the session log is in ${fallback}, because ${why}; --session-log <dir> chooses the place`,
  });
  if (freeBytes === null) return inRunDirectory(`there is no writable ${sharedMemory}`);
  const needed = Math.max(freeBytesMin, growthFactor * loadBytes);
  if (freeBytes >= needed) return { directory: sharedMemory, warning: null };
  const little = `${sharedMemory} has only ${Math.floor(freeBytes / mib)} MB free, less than ${Math.ceil(needed / mib)} MB (Docker: --shm-size)`;
  if (keepSessions) return inRunDirectory(little);
  return {
    directory: sharedMemory,
    warning: `${little}; the session log is there all the same, because --keep-sessions off keeps sessions off the disk`,
  };
}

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
