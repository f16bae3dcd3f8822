import { linkSync, mkdirSync, readdirSync, statfsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import {
  applyRetention,
  type Lifetimes,
  markEnded,
  parseSessionId,
  type SipKey,
  snapshot,
  touchGraceMs,
  type WorkingRecord,
} from '@limpet/core';
import { type CopiedEntry, estimateSize, type RecordInput } from './entries.ts';
import { nodeFiles, readState, unlessMissing } from './log-files.ts';
import { Segments } from './segments.ts';
import { SessionLog } from './session-log.ts';

/** Has a hyphen, so workers take it for a retired log. */
const logName = 'compacted-1';

/** Which sessions a compacted log gets. */
export interface SessionFilter extends Lifetimes {
  /** By the clock of the cluster that wrote the sessions. */
  readonly nowMs: number;
  /** Null: ids are not verified. */
  readonly macKeys: readonly SipKey[] | null;
  /** The budget of the cluster that is going to use the log. */
  readonly bytesMax?: number;
}

export interface CopyReport {
  /** Sessions that passed the filter, without tombstones. */
  readonly sessions: number;
  readonly expired: number;
  /** Signed with a key that the cluster does not have. They are written, too: no request reaches them until that key is back. */
  readonly unverified: number;
  /** The bytes that the sessions take in the log. */
  readonly liveBytes: number;
  /** Why the log could not be written; null when it was. The counts are complete in either case. */
  readonly error: string | null;
}

/** Writes a log with one record for each session. With `isLinked` the folder has the sessions already, and it only ends the expired ones. */
export class CompactedLog {
  readonly #log: SessionLog;
  readonly #filter: SessionFilter;
  readonly #counts = { sessions: 0, expired: 0, unverified: 0, liveBytes: 0 };
  readonly #isLinked: boolean;
  #error: string | null = null;

  constructor(folder: string, filter: SessionFilter, isLinked = false) {
    this.#log = new SessionLog({ folder, name: logName, bytesMax: filter.bytesMax });
    this.#isLinked = isLinked;
    while (isLinked && !this.#log.readOthers(Number.MAX_SAFE_INTEGER).isAtEnd && this.#log.readFailure === null);
    this.#filter = filter;
  }

  /** Adds the session unless it has expired. The record is changed. */
  add(record: WorkingRecord, copyOf: CopiedEntry): void {
    const { macKeys, nowMs } = this.#filter;
    // The balancers that could retry a request have ended.
    applyRetention(record, { requestsFrom: Number.POSITIVE_INFINITY, responsesFrom: 0, nowMs });
    const sessions = record.deleted ? 0 : 1;
    if (isExpired(record, this.#filter)) {
      this.#counts.expired += sessions;
      if (this.#isLinked && nowMs <= record.expiresAt) this.#end(record);
      return;
    }
    const isVerified = macKeys === null || parseSessionId(record.id, macKeys) !== null;
    this.#counts[isVerified ? 'sessions' : 'unverified'] += sessions;
    this.#counts.liveBytes += estimateSize(record);
    if (!this.#isLinked) this.#write({ kind: 'whole', record: snapshot(record), copyOf });
  }

  /** A later start with a longer idle limit would otherwise bring the session back. */
  #end(record: WorkingRecord): void {
    markEnded(record, { ...record.mark, version: record.mark.version + 1 }, this.#filter.nowMs);
    this.#write({ kind: 'whole', record: snapshot(record) });
  }

  #write(entry: RecordInput): void {
    if (this.#error === null && !this.#log.write([entry], 'reserve'))
      this.#error = this.#log.writeFailure ?? 'there is no room';
  }

  get report(): CopyReport {
    return { ...this.#counts, error: this.#error };
  }

  /** Does not sync. */
  [Symbol.dispose](): void {
    this.#log.close();
  }
}

function isExpired({ lifeMs, deleted, expiresAt, touchedAt }: WorkingRecord, filter: SessionFilter): boolean {
  const idleMs = touchGraceMs(filter) + (lifeMs ?? filter.idleMs);
  return filter.nowMs > expiresAt || (!deleted && filter.nowMs - touchedAt > idleMs);
}

const sliceBytes = 4 * 1024 * 1024;
/** The process handles signals and its admin port between slices. */
const sliceMs = 20;
/** A copy is made if so many times its estimated size are free. */
const copyMargin = 1.25;

export interface LogCopyReport extends CopyReport {
  /** What is wrong with the logs; null when nothing is. */
  readonly damage: string | null;
  /** More than the torn write of a killed worker could not be read. */
  readonly isIncomplete: boolean;
  /** Sessions that are known to be in the logs, and cannot be read. */
  readonly unreadable: number;
}

/**
 * Writes the newest record of every session in the logs of `from` to one log in `to`. Where there is no room for both, `to` gets the same files
 * under other names instead. No worker may write to them meanwhile. Rejects when
 * a file cannot be opened, or `signal` is aborted.
 */
export async function copyLogs(
  from: string,
  to: string,
  filter: SessionFilter,
  signal?: AbortSignal,
): Promise<LogCopyReport> {
  using source = new SessionLog({ folder: from, name: 'reader' });
  let unreadable = 0;
  let sliceEnd = 0;
  const pause = async (): Promise<void> => {
    if (performance.now() < sliceEnd) return;
    await nextTurn();
    signal?.throwIfAborted();
    sliceEnd = performance.now() + sliceMs;
  };
  while (!source.readOthers(sliceBytes).isAtEnd) {
    if (source.readFailure !== null) throw new Error(source.readFailure);
    await pause();
  }
  source.maintenance.closeEndedLogs(() => true);
  const isLinked = isLinkNeeded(from, to, source, filter);
  if (isLinked) linkLogs(from, to);
  using target = new CompactedLog(to, filter, isLinked);
  let table = 0;
  do {
    await pause();
    table = source.visit(table, (key, entry) => {
      const id = source.idOf(key);
      const record = id === null ? null : source.load(id);
      if (record !== null) target.add(record, entry);
      else if (!entry.isDeleted) unreadable += 1;
    });
  } while (table !== 0);
  const damage =
    source.unknown[0] ?? (source.damaged > 0 ? `torn or damaged records were skipped (${source.damaged})` : null);
  const isIncomplete = source.unknown.length > 0 || source.damaged > source.tornRecords;
  return { ...target.report, damage, isIncomplete, unreadable };
}

/** Whether a copy would take the last of the file system's room, or exceed the budget together with its source. */
function isLinkNeeded(
  from: string,
  to: string,
  source: SessionLog,
  { bytesMax = Number.POSITIVE_INFINITY }: SessionFilter,
): boolean {
  const { bytes, liveBytes } = source.room.usage;
  if (liveBytes === 0) return false;
  mkdirSync(to, { recursive: true, mode: 0o700 });
  if (statSync(from).dev !== statSync(to).dev || source.unknown.length > 0) return false;
  const { bsize, blocks, bavail } = statfsSync(to);
  // Damaged files are set aside, not deleted, so the room that those files take would never be free.
  const isOverBudget = source.damaged === 0 && bytes + liveBytes > bytesMax;
  return isOverBudget || (blocks > 0 && bavail * bsize < copyMargin * liveBytes);
}

/** Takes no room, and leaves `from` as it is. The names have a hyphen, so workers take them for retired logs, and free them file by file. */
function linkLogs(from: string, to: string): void {
  for (const [at, name] of readdirSync(from).entries()) {
    const [source, target] = [
      new Segments(nodeFiles, join(from, name)),
      new Segments(nodeFiles, join(to, `linked-${at}`)),
    ];
    const first = readState(nodeFiles, source.folder)?.firstSegment ?? 0;
    for (const number of source.list().filter((one) => one >= first)) {
      mkdirSync(target.folder, { recursive: true, mode: 0o700 });
      linkSync(source.pathOf(number), target.pathOf(number));
    }
  }
}

/** The size of all logs in the folder. Files may be deleted meanwhile. */
export function bytesOfLogs(folder: string): number {
  const logs = (unlessMissing(() => readdirSync(folder)) ?? []).map(
    (name) => new Segments(nodeFiles, join(folder, name)),
  );
  const paths = logs.flatMap((log) => log.list().map((number) => log.pathOf(number)));
  return paths.reduce((sum, path) => sum + (statSync(path, { throwIfNoEntry: false })?.size ?? 0), 0);
}
