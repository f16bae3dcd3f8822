import { readdirSync, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { snapshot } from '@limpet/core';
import { CompactedLog, type CopyReport, type SessionFilter } from './compacted-log.ts';
import { parseSegmentName } from './segment.ts';
import { SessionLog } from './session-log.ts';

const sliceBytes = 4 * 1024 * 1024;
/** The process handles signals and its admin port between slices. */
const sliceMs = 20;

export interface LogCopyReport extends CopyReport {
  /** What is wrong with the logs; null when nothing is. */
  readonly damage: string | null;
  /** Sessions that are known to be in the logs, and cannot be read. */
  readonly unreadable: number;
}

/**
 * Writes the newest record of every session in the logs of `from` to one log in `to`. No worker may write to them meanwhile. Rejects when
 * a file cannot be opened, or `signal` is aborted.
 */
export async function copyLogs(
  from: string,
  to: string,
  filter: SessionFilter,
  signal?: AbortSignal,
): Promise<LogCopyReport> {
  const source = new SessionLog({ folder: from, name: 'reader' });
  const target = new CompactedLog(to, filter);
  let unreadable = 0;
  let sliceEnd = 0;
  const pause = async (): Promise<void> => {
    if (performance.now() < sliceEnd) return;
    await nextTurn();
    signal?.throwIfAborted();
    sliceEnd = performance.now() + sliceMs;
  };
  try {
    while (!source.follow(sliceBytes).isAtEnd) {
      if (source.whyUnread !== null) throw new Error(source.whyUnread);
      await pause();
    }
    source.tidy(() => true);
    let table = 0;
    do {
      await pause();
      table = source.visit(table, (key, entry) => {
        const id = source.idOf(key);
        const record = id === null ? null : source.load(id);
        if (record !== null) target.add(snapshot(record), entry.epoch);
        else if (!entry.isDeleted) unreadable += 1;
      });
    } while (table !== 0);
    const damage =
      source.unknown[0] ?? (source.damaged > 0 ? `torn or damaged records were skipped (${source.damaged})` : null);
    return { ...target.report, damage, unreadable };
  } finally {
    source.close();
    target.close();
  }
}

/** The size of all logs in the folder. */
export const bytesOfLogs = (folder: string): number =>
  segmentsIn(folder).reduce((sum, path) => sum + statSync(path).size, 0);

const segmentsIn = (folder: string): readonly string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .filter((path) => parseSegmentName(basename(path)) !== null)
    .map((path) => join(folder, path));
