import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { formatAddress, type View } from '@limpet/core';
import { hasMissingFiles, isRetiredLog } from '@limpet/session-log';
import { bootId } from '@limpet/system';
import type { ClusterEvent } from '../base/events.ts';
import { namesIn } from '../base/files.ts';
import type { RunDirectory } from '../run-directory/run-directory.ts';
import {
  assumeLogFolder,
  belongsElsewhere,
  type LogFolder,
  logsIn,
  readLogFolder,
  removeLogFolder,
} from './log-folder.ts';
import { inspectSaved, savedNameOf, setAside, whyUnknown } from './saved-files.ts';

/**
 * The log folder at `path`, whose workers have all ended, if it has the last state of the sessions and no saved file does. Otherwise
 * returns null, and the folder is deleted or set aside. `newest`: the newest view on disk.
 */
export function recoverOrphanedLog(
  path: string | null,
  run: RunDirectory,
  newest: View | null,
  emit: (event: ClusterEvent) => void,
): LogFolder | null {
  if (path === null) return null;
  const forget = (event: ClusterEvent): null => {
    rmSync(run.sessionLog, { force: true });
    emit(event);
    return null;
  };
  const folder = readLogFolder(path) ?? assumeLogFolder(path, run);
  if (folder === null || !existsSync(logsIn(path))) {
    const message = `the session log ${path} is gone: the sessions that Limpet had not saved are lost; --session-sync 1s keeps the session log on disk, where it survives a reboot or a new container`;
    return forget({ kind: 'warning', message });
  }
  if (belongsElsewhere(folder, run)) {
    return forget({
      kind: 'warning',
      message: `the session log ${path} is not loaded: it belongs to the run directory ${folder.runDir}`,
    });
  }
  const unknown = whyUnknown(folder.format);
  if (unknown !== null) return forget(setAside(path, 'unknown', `${path}: ${unknown}`, null));
  if (!folder.keepsSessions || isSaved(folder, run, newest)) {
    removeLogFolder(path, run);
    return null;
  }
  const outdated = whyOutdated(folder, newest);
  if (outdated !== null) return forget(setAside(path, 'old', `${path} may be out of date: ${outdated}`, null));
  const incomplete = findIncomplete(logsIn(path), newest).join(', ');
  const message = `files of the session log ${path} are missing (${incomplete}): the sessions in them are lost or out of date`;
  if (incomplete !== '') emit({ kind: 'warning', message });
  return folder;
}

/** The members of the last view whose logs lack files. */
function findIncomplete(logs: string, newest: View | null): readonly string[] {
  const names = namesIn(logs);
  // The cluster was killed before its first view, and `newest` is of the run before.
  if (names.length > 0 && names.every(isRetiredLog)) return [];
  const members = Object.values(newest?.members ?? {}).map(formatAddress);
  return members.filter((name) => hasMissingFiles(join(logs, name)));
}

/** A stop has saved it, or no request was served since it was loaded. */
export function isSaved(
  { path, loaded }: Pick<LogFolder, 'path' | 'loaded'>,
  run: RunDirectory,
  newest: View | null,
): boolean {
  const isValid = (name: string): boolean => inspectSaved(join(run.saved, name), newest).kind === 'valid';
  return isValid(savedNameOf(path)) || (loaded.length > 0 && loaded.every(isValid));
}

function whyOutdated({ boot, survivesReboot }: LogFolder, newest: View | null): string | null {
  if (boot !== bootId() && !survivesReboot)
    return 'the machine was restarted, and the session log was not synced (--session-sync)';
  // Only the views of contract 1 have this field.
  return newest !== null && 'next' in newest ? 'an earlier version of Limpet wrote the newest list of nodes' : null;
}
