import { randomBytes } from 'node:crypto';
import { mkdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { type Config, hasSessionLog } from '@limpet/config';
import { derivedIdKey, LimpetError, messageOf, Repository, sipKey, storeRemedyOf, type View } from '@limpet/core';
import {
  bytesOfLogs,
  type CopyReport,
  copyLogs,
  departFromRepository,
  importSavedSessions,
  type SessionFilter,
  transferFromRepository,
  transferToRepository,
} from '@limpet/session-log';
import { clockZeroNow, platform } from '@limpet/system';
import type { ClusterEvent } from '../base/events.ts';
import { syncFolder, syncTree } from '../base/files.ts';
import type { RunDirectory } from '../run-directory/run-directory.ts';
import type { Keys } from '../settings/keys.ts';
import { CurrentLog } from './current-log.ts';
import { type LastRepository, readLastRepository, writeLastRepository } from './last-repository.ts';
import {
  type LogFolder,
  logsIn,
  newLogPath,
  readCurrent,
  removeAbandoned,
  removeLogFolder,
  setAsideLogFolder,
  writeCurrent,
} from './log-folder.ts';
import { decideLogLocation, freeSharedMemory, sharedMemory } from './log-location.ts';
import { recoverOrphanedLog } from './orphaned-log.ts';
import { saveLog } from './save.ts';
import {
  earlyNameOf,
  findSavedFiles,
  inspectSaved,
  removeSavedFiles,
  type SavedFile,
  setAside,
} from './saved-files.ts';

export interface LoadParts {
  readonly options: Config;
  readonly run: RunDirectory;
  readonly keys: Pick<Keys, 'macKeys'>;
  /** The newest view on disk. */
  readonly newest: View | null;
  readonly emit: (event: ClusterEvent) => void;
  readonly signal: AbortSignal | undefined;
}

/** Where the last state of the sessions is: in the logs of a cluster that was not stopped, or else in saved files. */
interface LoadSource {
  readonly left: LogFolder | null;
  readonly files: readonly SavedFile[];
}

interface LoadSummary extends CopyReport {
  readonly missing: number;
  readonly isIncomplete?: boolean;
  /** To be called once the new log is the current one. */
  readonly commit?: () => Promise<void>;
  readonly damaged: readonly { readonly path: string; readonly why: string }[];
}

/**
 * For a start without surviving processes: makes a new log folder with the sessions of the last run; null where the store has no log.
 * The supervisor's term must be above `term`. Rejects with a LimpetError that names the place at fault, and leaves the sessions where they were.
 */
export async function loadSessions(
  parts: LoadParts,
): Promise<{ readonly log: CurrentLog | null; readonly term: number }> {
  const { options, emit } = parts;
  const source = await findSource(parts);
  const term = Math.max(0, ...source.files.map(({ view }) => view.term));
  if (hasSessionLog(options)) return { log: await openLog(source, parts), term };
  const { store } = options;
  if (store instanceof Repository && store.place.kind !== 'memcached') await moveToRedis(store, source, parts);
  else if (sumOf(source.files, 'sessions') > 0) {
    const message = `saved sessions are not loaded (${sumOf(source.files, 'sessions')}): only Redis can take them over, and the store is ${options.store}, so their users are signed out`;
    emit({ kind: 'warning', message });
  }
  return { log: null, term };
}

/** How long Redis may take to reply while sessions are carried to it, and from it. */
const [toRedisMs, fromRedisMs] = [10_000, 3_000];

/** The saved sessions stay valid until the first view, so a start that fails or is interrupted loses none. */
async function moveToRedis(repository: Repository, source: LoadSource, parts: LoadParts): Promise<void> {
  const { options, run, keys, signal } = parts;
  const begin = performance.now();
  const last = readLastRepository(run.lastRepository, keys.macKeys);
  const isLogNewer = source.files.length > 0 || last?.newestIn === 'log';
  let copies = isLogNewer && String(last?.repository) === String(repository) ? (last?.copies ?? {}) : {};
  const record = (newestIn: LastRepository['newestIn'], carried: readonly string[] = []): void =>
    recordLastRepository(parts, { repository, newestIn, copies, carried });
  if (source.files.length + Object.keys(copies).length > 0) {
    const draft = join(run.saved, `saved-${randomBytes(8).toString('hex')}.part`);
    const aheadMs = source.files[0]?.aheadMs ?? 0;
    try {
      const loaded = await copy(source, logsIn(draft), filterOf(parts, null, aheadMs), signal);
      if (loaded.error !== null) throw runDirectoryError(run, loaded.error);
      const transfer = { ...options, repository, keys: keys.macKeys, waitMs: toRedisMs };
      await transferToRepository(transfer, { folder: logsIn(draft), aheadMs, copies }, (all) => {
        copies = all;
        record('log');
      });
      report(source, loaded, Math.round(performance.now() - begin), parts);
    } catch (error) {
      signal?.throwIfAborted();
      if (isOfRunDirectory(error)) throw error;
      const why = `the saved sessions cannot be carried over to it, and stay in ${run.saved}: ${messageOf(error)}`;
      throw new LimpetError(
        'LIMPET_STORE_SETUP',
        { store: String(repository), why, remedy: storeRemedyOf(why) },
        error,
      );
    } finally {
      rmSync(draft, { recursive: true, force: true });
    }
  }
  record(
    'repository',
    source.files.map(({ path }) => basename(path)),
  );
}

/** For a start with a log. Copies the sessions of the Redis that the last run has used, unless a log has a newer state. */
async function copyOrReturn(
  source: LoadSource,
  to: string,
  filter: SessionFilter,
  parts: LoadParts,
): Promise<LoadSummary> {
  const { options, run, keys, emit, signal } = parts;
  const last = readLastRepository(run.lastRepository, keys.macKeys);
  if (last?.newestIn !== 'repository') return await copy(source, to, filter, signal);
  const { repository } = last;
  const record = (newestIn: LastRepository['newestIn'], copies: LastRepository['copies']): void =>
    recordLastRepository(parts, { repository, newestIn, copies });
  if (source.left !== null || source.files.length > 0 || !options.keepSessions) {
    record('log', source.left !== null || source.files.length > 0 ? last.copies : {});
    return await copy(source, to, filter, signal);
  }
  try {
    const transfer = { ...options, repository, keys: keys.macKeys, waitMs: fromRedisMs };
    const { copies, unreadable, ...loaded } = await transferFromRepository(transfer, to, filter);
    const commit = async (): Promise<void> => {
      record('log', copies);
      const message = await departFromRepository(transfer, Object.keys(copies).length + unreadable).then(
        (isShared) =>
          isShared
            ? `the sessions in connect-redis' keys stay in ${repository}, and their users are signed out here. To keep them, first run with that store and --connect-redis move until they have all been used`
            : null,
        (error) =>
          `${repository} still offers the sessions to other machines, even after a sign-out here (${messageOf(error)}): when you return to it, start this machine first`,
      );
      if (message !== null) emit({ kind: 'warning', message });
    };
    return { ...loaded, missing: unreadable, damaged: [], commit };
  } catch (error) {
    const message = `the sessions stay in ${repository}, and their users are signed out here: ${messageOf(error)}. If you start Limpet with that store, it serves them again`;
    emit({ kind: 'warning', message });
    record('log', {});
    rmSync(to, { recursive: true, force: true });
    mkdirSync(to, { mode: 0o700 });
    return await copy(source, to, filter, signal);
  }
}

async function findSource({ options, run, keys, newest, emit }: LoadParts): Promise<LoadSource> {
  const carried = readLastRepository(run.lastRepository, keys.macKeys)?.carried ?? [];
  const outdated = carried.filter((name) => inspectSaved(join(run.saved, name), newest).kind === 'old');
  if (outdated.length > 0) removeSavedFiles(run.saved, outdated);
  const current = readCurrent(run);
  removeAbandoned(
    [sharedMemory, run.saved, options.sessionLog ?? run.saved, ...(current === null ? [] : [dirname(current)])],
    run,
  );
  const left = recoverOrphanedLog(current, run, newest, emit);
  if (left !== null) {
    removeSavedFiles(run.saved, [...left.loaded, earlyNameOf(left.path)]);
    if (options.keepSessions && hasSessionLog(options)) return { left, files: [] };
    // As a saved log they can be carried over, and become outdated with this run's first view.
    const { keptIn, why } = await saveLog(left, run, 0);
    if (keptIn !== undefined)
      throw new LimpetError('LIMPET_RUN_DIRECTORY', {
        dir: run.path,
        why: `the sessions in ${keptIn} cannot be saved there: ${why}`,
      });
  }
  const files = options.keepSessions ? findSavedFiles(run.saved, newest, emit) : [];
  if (newest === null && files.length > 0 && hasSessionLog(options)) {
    const message = `there are saved sessions in ${run.saved} and Limpet cannot read its list of nodes: the sessions may be out of date`;
    emit({ kind: 'warning', message });
  }
  return { left: null, files };
}

async function openLog(source: LoadSource, parts: LoadParts): Promise<CurrentLog> {
  const { options, run, emit, signal } = parts;
  const { left, files } = source;
  const begin = performance.now();
  // The previous run's logs are mostly outdated, and their room is free before the workers need it.
  const leftBytes = left === null ? 0 : bytesOfLogs(logsIn(left.path));
  const loadBytes = sumOf(files, 'bytes') + leftBytes / 2;
  const freeBytes = freeSharedMemory();
  const { directory, warning } = decideLogLocation(options, {
    fallback: run.saved,
    freeBytes:
      freeBytes !== null && left !== null && dirname(left.path) === sharedMemory ? freeBytes + leftBytes : freeBytes,
    loadBytes,
  });
  if (warning !== null && platform.hasSharedMemory) emit({ kind: 'warning', message: warning });
  const aheadMs = (left ?? files[0])?.aheadMs ?? 0;
  const path = newLogPath(directory);
  const log = new CurrentLog({
    path,
    run,
    options,
    clockZeroMs: clockZeroNow() + aheadMs,
    loaded: files.map((file) => basename(file.path)),
  });
  let loaded: LoadSummary;
  let isLogWritten = false;
  try {
    log.claim();
    const { bytesMax } = log;
    loaded = await copyOrReturn(source, logsIn(path), { ...filterOf(parts, left, aheadMs), bytesMax }, parts);
    if (loaded.error !== null) throw new Error(loaded.error);
    log.recordLoadedBytes(loaded.liveBytes);
    await syncTree(path);
    syncFolder(directory);
    isLogWritten = true;
    writeCurrent(run, path);
    await loaded.commit?.();
  } catch (error) {
    if (readCurrent(run) !== path) removeLogFolder(path, run);
    signal?.throwIfAborted();
    if (isOfRunDirectory(error)) throw error;
    if (isLogWritten) throw runDirectoryError(run, error);
    throw new LimpetError('LIMPET_SESSION_LOG', { dir: directory, why: messageOf(error) }, error);
  }
  if (left !== null && !loaded.isIncomplete) removeLogFolder(left.path, run);
  report(source, loaded, Math.round(performance.now() - begin), parts);
  return log;
}

const runDirectoryError = ({ path }: RunDirectory, cause: unknown): LimpetError =>
  new LimpetError('LIMPET_RUN_DIRECTORY', { dir: path, why: messageOf(cause) }, cause);

const isOfRunDirectory = (error: unknown): boolean =>
  error instanceof LimpetError && error.code === 'LIMPET_RUN_DIRECTORY';

function recordLastRepository({ run, keys }: LoadParts, last: LastRepository): void {
  try {
    writeLastRepository(run.lastRepository, last, keys.macKeys);
  } catch (error) {
    throw runDirectoryError(run, error);
  }
}

function filterOf({ options, keys }: LoadParts, left: LogFolder | null, aheadMs: number): SessionFilter {
  // Workers write nothing when a session expires, so a longer limit must not apply to their logs.
  const idleMs = Math.min(options.idleMs, left?.idleMs ?? options.idleMs);
  const macKeys = [...keys.macKeys.map(sipKey), derivedIdKey];
  return { idleMs, deadlineMs: options.deadlineMs, nowMs: Date.now() + aheadMs, macKeys };
}

async function copy(
  { left, files }: LoadSource,
  to: string,
  filter: SessionFilter,
  signal?: AbortSignal,
): Promise<LoadSummary> {
  const missingOf = ({ sessions, expired, unverified }: CopyReport): number =>
    Math.max(0, sumOf(files, 'sessions') - sessions - expired - unverified);
  const saved = files.find(({ isLog }) => isLog);
  const path = (left ?? saved)?.path;
  if (path === undefined) {
    const imported = await importSavedSessions(
      files.map((file) => file.path),
      to,
      filter,
    );
    return { ...imported, missing: imported.damaged.length > 0 ? missingOf(imported) : 0 };
  }
  const copied = await copyLogs(logsIn(path), to, filter, signal);
  const bytes = bytesOfLogs(logsIn(path));
  const missing = Math.max(copied.unreadable, missingOf(copied));
  const cut =
    saved !== undefined && bytes !== saved.bytes ? `it has ${bytes} bytes, ${saved.bytes} were written` : null;
  const why = cut ?? copied.damage ?? (missing > 0 ? 'records are missing' : null);
  return { ...copied, missing, damaged: why === null ? [] : [{ path, why }] };
}

function report({ left, files }: LoadSource, loaded: LoadSummary, ms: number, { run, emit }: LoadParts): void {
  const { sessions, expired, unverified, missing, damaged } = loaded;
  for (const { path, why } of damaged) {
    if (left === null) emit(setAside(path, 'damaged', why, null));
    else {
      const kept = loaded.isIncomplete ? `; ${setAsideLogFolder(path, run)}` : '';
      emit({ kind: 'warning', message: `the session log ${path} was not complete: ${why}${kept}` });
    }
  }
  if (files.length + sessions + expired + unverified + missing === 0) return;
  emit({ kind: 'sessions-loaded', sessions, expired, unverified, missing, ms });
}

const sumOf = (files: readonly SavedFile[], figure: 'sessions' | 'bytes'): number =>
  files.reduce((sum, file) => sum + file[figure], 0);
