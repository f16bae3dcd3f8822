import { renameSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { messageOf } from '@limpet/core';
import { bytesOfLogs, copyLogs, logFormat } from '@limpet/session-log';
import type { SaveOutcome } from '../base/events.ts';
import { namesIn, replaceFile, syncFolder, syncTree } from '../base/files.ts';
import type { RunDirectory } from '../run-directory/run-directory.ts';
import { ViewHistory } from '../run-directory/view-history.ts';
import { type LogFolder, logsIn, removeLogFolder, setAsideLogFolder } from './log-folder.ts';
import { isInMemory } from './log-location.ts';
import {
  earlyNameOf,
  type Manifest,
  manifestIn,
  removeSavedFiles,
  savedNameOf,
  spareManifestIn,
} from './saved-files.ts';

type SavedFolder = Pick<LogFolder, 'path' | 'aheadMs' | 'idleMs' | 'deadlineMs' | 'loaded'>;

/**
 * Writes the sessions of a log folder to the run directory as one compacted log. That gets its name only when it is complete and synced.
 * `onCount` gets the number of sessions, also if they then cannot be saved.
 */
async function writeSaved(
  { path, aheadMs, idleMs, deadlineMs }: SavedFolder,
  run: RunDirectory,
  name: string,
  signal: AbortSignal | undefined,
  onCount: (sessions: number) => void = () => {},
): ReturnType<typeof copyLogs> {
  const saved = join(run.saved, name);
  const draft = `${saved}.part`;
  removeSavedFiles(run.saved, []);
  const filter = { idleMs, deadlineMs, nowMs: Date.now() + aheadMs, macKeys: null };
  const report = await copyLogs(logsIn(path), logsIn(draft), filter, signal);
  const { sessions } = report;
  onCount(sessions);
  if (report.error !== null) throw new Error(report.error);
  if (namesIn(logsIn(draft)).length === 0) return report;
  const { term = 0, number = 0 } = new ViewHistory(run.views).newest ?? {};
  const bytes = bytesOfLogs(logsIn(draft));
  const manifest: Manifest = {
    view: { term, number },
    sessions,
    bytes,
    savedAt: Date.now(),
    aheadMs: Math.round(aheadMs),
  };
  const text = `${JSON.stringify({ format: logFormat, ...manifest })}\n`;
  for (const file of [manifestIn(draft), spareManifestIn(draft)]) replaceFile(file, text, false);
  await syncTree(draft);
  renameSync(draft, saved);
  for (const parent of [run.saved, dirname(run.saved)]) syncFolder(parent);
  return report;
}

/** Saves a copy of the sessions while their workers still run, but serve no request. Never rejects, because `saveLog` follows and reports. */
export async function saveLogEarly(folder: SavedFolder, run: RunDirectory, signal: AbortSignal): Promise<void> {
  await writeSaved(folder, run, earlyNameOf(folder.path), signal).catch(() => removeSavedFiles(run.saved, []));
}

/**
 * Saves the sessions of a log folder, then deletes the folder unless it is damaged. Its workers must have ended. After a failure, the folder
 * stays current. `expected`: the number of sessions to report as unsaved if they cannot be counted.
 */
export async function saveLog(
  folder: SavedFolder,
  run: RunDirectory,
  expected: number,
  signal?: AbortSignal,
): Promise<SaveOutcome> {
  const begin = performance.now();
  const ms = (): number => Math.round(performance.now() - begin);
  const { path } = folder;
  let sessions = expected;
  try {
    const report = await writeSaved(folder, run, savedNameOf(path), signal, (count) => {
      sessions = count;
    });
    removeSavedFiles(run.saved, [...folder.loaded, earlyNameOf(path)]);
    const why = report.isIncomplete ? `${report.damage}; ${setAsideLogFolder(path, run)}` : report.damage;
    if (!report.isIncomplete) removeLogFolder(path, run);
    return { sessions, unsaved: report.unreadable, why, ms: ms(), ...(isInMemory(run.path) && { isInMemory: true }) };
  } catch (error) {
    removeSavedFiles(run.saved, []);
    return { sessions: 0, unsaved: sessions, why: messageOf(error), ms: ms(), keptIn: path };
  }
}
