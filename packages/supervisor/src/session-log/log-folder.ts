import { randomBytes } from 'node:crypto';
import {
  cpSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
} from 'node:fs';
import { hostname } from 'node:os';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { attempt, type Lifetimes, messageOf } from '@limpet/core';
import { isRetiredLog, logFormat } from '@limpet/session-log';
import { bootId, clockZeroNow, isSupervised, startTimeOf } from '@limpet/system';
import { isOtherFolder, namesIn, readJson, replaceFile } from '../base/files.ts';
import { sessionLogsInUse } from '../run-directory/find-orphans.ts';
import { isPrivateFolder, type RunDirectory, readClusterFile, runDirectoryAt } from '../run-directory/run-directory.ts';
import { sharedMemory } from './log-location.ts';

/*
 * Each start makes a log folder with a random name. It holds `owner.json`, and `logs/` with one log for each worker.
 * `session-log.json` in the run directory names the folder that is current; no other one is ever loaded.
 */

const namePattern = /^limpet-log-[0-9a-f]{16}$/;

/** What is needed to save or load the logs when their supervisor is gone. */
export interface LogFolderSettings extends Lifetimes {
  readonly keepsSessions: boolean;
  /** The operator has asked for a log on disk, and accepts that its last changes may be missing after a power cut. */
  readonly survivesReboot: boolean;
  readonly clockZeroMs: number;
  /** Names of the saved files that its sessions were loaded from. They are deleted once the first view is on disk. */
  readonly loaded: readonly string[];
  /** What the loaded sessions took. */
  readonly loadedBytes?: number | undefined;
}

/** The content of `owner.json`. */
interface Owner extends LogFolderSettings {
  readonly format: number;
  readonly runDir: string;
  readonly container: string | null;
  readonly boot: string | null;
  readonly pid: number;
  readonly startTime: string | null;
  /** How far the cluster's clock is ahead of the time of day. */
  readonly aheadMs: number;
}

export interface LogFolder extends Owner {
  readonly path: string;
}

export const logsIn = (path: string): string => join(path, 'logs');
export const ownerFileIn = (path: string): string => join(path, 'owner.json');

/** A path for a new log folder in `directory`. */
export const newLogPath = (directory: string): string =>
  join(directory, `limpet-log-${randomBytes(8).toString('hex')}`);

/** Makes the folder if it is missing, and records this process as its supervisor. Throws when it cannot. */
export function claimLogFolder(path: string, run: RunDirectory, settings: LogFolderSettings): void {
  mkdirSync(logsIn(path), { recursive: true, mode: 0o700 });
  if (!isPrivateFolder(lstatSync(path))) throw new Error(`${path} is not a private folder of this user`);
  replaceFile(ownerFileIn(path), `${JSON.stringify(ownerOf(run, settings))}\n`, true);
}

const ownerOf = (run: RunDirectory, settings: LogFolderSettings): Owner => ({
  ...settings,
  format: logFormat,
  runDir: run.path,
  container: containerId(),
  boot: bootId(),
  pid: process.pid,
  startTime: startTimeOf(process.pid),
  aheadMs: settings.clockZeroMs - clockZeroNow(),
});

/** After a reboot any user can make a folder of the same name in shared memory. */
const isLogFolder = (path: string): boolean =>
  namePattern.test(basename(path)) && existsSync(path) && isPrivateFolder(lstatSync(path, { throwIfNoEntry: false }));

/** For a folder without `owner.json`: it was deleted while no supervisor ran, and the workers have written their logs again. */
export function assumeLogFolder(path: string, run: RunDirectory): LogFolder | null {
  const lifetimes = { idleMs: Number.MAX_SAFE_INTEGER, deadlineMs: 0, clockZeroMs: clockZeroNow() };
  return isLogFolder(path)
    ? { ...ownerOf(run, { ...lifetimes, keepsSessions: true, survivesReboot: false, loaded: [] }), path }
    : null;
}

/** Null when it is gone, or is not a log folder of this user. */
export function readLogFolder(path: string): LogFolder | null {
  const owner = isLogFolder(path) ? (readJson(ownerFileIn(path)) as Owner | null) : null;
  if (typeof owner?.runDir !== 'string') return null;
  const isSameBoot = owner.boot !== null && owner.boot === bootId();
  return { ...owner, path, ...(isSameBoot && { aheadMs: owner.clockZeroMs - clockZeroNow() }) };
}

/** The path of the run directory's current log folder; null when it has none. */
export function readCurrent(run: RunDirectory): string | null {
  const { folder } = Object(readJson(run.sessionLog)) as { readonly folder?: unknown };
  if (typeof folder === 'string') return resolve(run.path, folder);
  return existsSync(run.sessionLog) ? findCurrent(run) : null;
}

/** For a damaged `session-log.json`: the one folder that names the run directory and its last supervisor. */
function findCurrent(run: RunDirectory): string | null {
  const { sessionLog } = Object(readJson(run.options)) as { readonly sessionLog?: unknown };
  const directories = new Set([sharedMemory, run.saved, typeof sessionLog === 'string' ? sessionLog : run.saved]);
  const supervisor = readClusterFile(run)?.pid;
  const [found, another] = [...directories]
    .flatMap((directory) => namesIn(directory).flatMap((name) => readLogFolder(join(directory, name)) ?? []))
    .filter(({ runDir, pid }) => runDir === run.path && pid === (supervisor ?? pid));
  return another === undefined ? (found?.path ?? null) : null;
}

/** Makes the folder the current one, atomically and durably. */
export function writeCurrent(run: RunDirectory, path: string): void {
  const folder = dirname(path) === run.saved ? relative(run.path, path) : path;
  replaceFile(run.sessionLog, `${JSON.stringify({ folder })}\n`, true);
}

/** Whether `run` is only a copy of the run directory that the folder belongs to. */
export const belongsElsewhere = ({ path, runDir }: LogFolder, run: RunDirectory): boolean =>
  readCurrent(runDirectoryAt(runDir)) === path && isOtherFolder(runDir, run.path);

/** In this order, so that a partly deleted folder is never loaded, and is still recognized as abandoned. */
export function removeLogFolder(path: string, run: RunDirectory): void {
  if (readCurrent(run) === path) rmSync(run.sessionLog);
  try {
    for (const folder of [logsIn(path), path]) rmSync(folder, { recursive: true, force: true });
  } catch {
    // A later start tries again.
  }
}

/** Keeps a folder that could not be read completely, under a name that no start looks for. Returns a sentence that says where. */
export function setAsideLogFolder(path: string, run: RunDirectory): string {
  if (readCurrent(run) === path) rmSync(run.sessionLog);
  const [beside, onDisk] = [`${path}.damaged`, join(run.saved, `${basename(path)}.damaged`)];
  try {
    renameSync(path, beside);
    if (dirname(path) !== sharedMemory) return `the session log is kept in ${beside}`;
    // In shared memory it would take the room of the next cluster.
    mkdirSync(onDisk, { recursive: true, mode: 0o700 });
    cpSync(beside, onDisk, { recursive: true });
  } catch (error) {
    if (existsSync(onDisk)) rmSync(onDisk, { recursive: true, force: true });
    return existsSync(beside)
      ? `the session log is kept in ${beside}`
      : `the session log cannot be kept: ${messageOf(error)}`;
  }
  rmSync(beside, { recursive: true, force: true });
  return `the session log is kept in ${onDisk}`;
}

/** Deletes the log folders in these directories that no run directory names and no process uses. For `run.saved` the caller must hold the lock. */
export function removeAbandoned(directories: readonly string[], run: RunDirectory): void {
  for (const directory of new Set(directories)) {
    for (const name of namesIn(directory).filter((one) => namePattern.test(one))) {
      const path = join(directory, name);
      if (path !== readCurrent(run) && (directory === run.saved || isAbandoned(path))) removeLogFolder(path, run);
    }
  }
}

function isAbandoned(path: string): boolean {
  const folder = readLogFolder(path);
  // The paths and processes of another container cannot be seen from here.
  if (folder === null || folder.container === null || folder.container !== containerId()) return false;
  if (isSupervised(folder) || readCurrent(runDirectoryAt(folder.runDir)) === path) return false;
  return !sessionLogsInUse().has(path);
}

/** Whether the folder is on a volume that another machine has written to. The name of the host outlasts a reboot. */
export const isOfOtherMachine = (folder: LogFolder | null): boolean =>
  folder !== null && folder.boot !== bootId() && folder.container?.split(' ')[0] !== hostname();

/** Equal for processes that see the same files and processes; null without /proc. */
function containerId(): string | null {
  const namespaceOf = (kind: string): string => readlinkSync(`/proc/self/ns/${kind}`);
  return attempt(() => [hostname(), statSync('/').dev, namespaceOf('mnt'), namespaceOf('pid')].join(' '), null);
}

/** Marks the logs as those of an earlier run. None of their writers may be alive. */
export function retireLogs(path: string, term: number): void {
  const logs = logsIn(path);
  for (const name of readdirSync(logs)) {
    if (!isRetiredLog(name)) renameSync(join(logs, name), join(logs, `${name}-${term}`));
  }
}

/** `starts`, raised to the incarnations that have a log: when the process table is lost, no log may get a second writer. */
export function startsWithLogs(path: string, starts: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const raised = new Map(starts);
  for (const name of namesIn(logsIn(path))) {
    const [, node, incarnation] = /^(n\d+)\.(\d+)$/.exec(name) ?? [];
    if (node !== undefined) raised.set(node, Math.max(raised.get(node) ?? 0, Number(incarnation)));
  }
  return raised;
}
