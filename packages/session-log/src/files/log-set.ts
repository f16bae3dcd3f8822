import { join } from 'node:path';
import { messageOf } from '@limpet/core';
import {
  formatState,
  type LogFiles,
  type LogState,
  readOpenState,
  readState,
  stateName,
  unlessMissing,
} from './log-files.ts';
import { type EachRecord, LogReader } from './log-reader.ts';
import { ByteReader, type Note, readNote } from './record-body.ts';
import { evictionClassOf, kindOf, recordHeadBytes, recordKinds, type SessionSummary } from './record-head.ts';
import { Segments } from './segments.ts';

/** A note, and the name of the log that it was read in. */
export interface ReceivedNote {
  readonly log: string;
  readonly note: Note;
}

/** The result of one pass over the logs of the other workers. */
export interface FollowResult {
  /** Every log that existed at the start of the pass has been read to its end. */
  readonly isAtEnd: boolean;
  readonly received: readonly ReceivedNote[];
  /** By name, of the logs that were read to their ends. */
  readonly states: ReadonlyMap<string, LogState>;
}

export interface FollowedLog {
  /** Stands for the log in the index of this process. From 1. */
  readonly number: number;
  readonly name: string;
  readonly segments: Segments;
  /** Null for the log of this process. */
  readonly reader: LogReader | null;
  /** Index entries that point below this segment are void. */
  firstSegment: number;
  /** The index may have such entries. */
  hasVoid: boolean;
  /** The `size` of the sessions and tombstones whose newest record is in it. */
  live: number;
  /** The same sizes, by the segment in which their chain of records begins. */
  readonly liveIn: Map<number, number>;
  /** The last segment with an outdated record of a session that has moved to another log; 0 without one. */
  departedIn: number;
  /** This and the next four total the index entries that point into the log. `bytes` counts attributes. */
  sessions: number;
  bytes: number;
  tombstones: number;
  evictable: number;
  /** The evictable sessions that never came back. */
  unreturned: number;
  /** The time of the last change in it, in Unix milliseconds. */
  changedAt: number;
  /** Its writer was killed in the middle of a write. */
  isTorn: boolean;
  /** The last pass has read it to its end. */
  isAtEnd: boolean;
  /** The log's sessions are in other logs, and it is deleted on purpose. */
  isObsolete: boolean;
  /** The last state that was read of it. */
  state: LogState | null;
  /** Kept open, because the log may be compacted and then deleted while this process is stopped. */
  stateFile: number | null;
}

type RecordHandler = (log: FollowedLog, record: Buffer, segment: number, offset: number) => void;

/** Whether the log is from an earlier run of the cluster. Only its sessions count. */
export const isRetiredLog = (name: string): boolean => name.includes('-');

/** All logs of a cluster. */
export class LogSet {
  readonly own: FollowedLog;
  readonly #files: LogFiles;
  readonly #folder: string;
  readonly #logs = new Map<number, FollowedLog>();
  #listed: readonly string[] = [];
  readonly #received: ReceivedNote[] = [];
  #numbers = 0;
  /** Damaged records in logs that were closed, plus unreadable notes. */
  #damaged = 0;
  /** Why the last full pass failed; null when it did not. */
  why: string | null = null;
  /** The last `restore` has found deleted files in the log of a worker that has not ended. */
  awaitsRestore = false;

  constructor(files: LogFiles, folder: string, ownName: string) {
    this.#files = files;
    this.#folder = folder;
    this.own = this.#add(ownName, true);
  }

  get size(): number {
    return this.#logs.size;
  }

  get all(): readonly FollowedLog[] {
    return [...this.#logs.values()];
  }

  /** `live` of all logs. */
  get live(): number {
    let live = 0;
    for (const log of this.#logs.values()) live += log.live;
    return live;
  }

  get evictable(): number {
    let evictable = 0;
    for (const log of this.#logs.values()) evictable += log.evictable;
    return evictable;
  }

  /** Torn and damaged records so far. */
  get damaged(): number {
    return this.all.reduce((sum, log) => sum + damageOf(log), this.#damaged);
  }

  get(number: number): FollowedLog | undefined {
    return this.#logs.get(number);
  }

  /** Reads about `bytesMax` of each log, and at least one chunk if time is up. `learn` is given all records but notes. */
  readOthers(bytesMax: number, isQuick: boolean, hasTime: () => boolean, learn: RecordHandler): FollowResult {
    const followed = { isAtEnd: true, states: new Map<string, LogState>() };
    const attempt = (act: () => boolean): void => {
      try {
        if (act()) return;
      } catch (error) {
        this.why = messageOf(error);
      }
      followed.isAtEnd = false;
    };
    const states = new Map<string, LogState | null>();
    if (!isQuick) attempt(() => this.#discover(states));
    for (const log of this.#logs.values()) {
      const { reader, name } = log;
      if (reader === null) continue;
      const each = this.#eachOf(log, learn);
      attempt(() => {
        const state = states.get(name) ?? null;
        log.isAtEnd = false;
        if (!isQuick) reader.rewindToRestored(Math.max(1, log.firstSegment, state?.firstSegment ?? 0));
        log.isAtEnd = reader.read(bytesMax, each, isQuick, hasTime);
        if (log.isAtEnd && state !== null) followed.states.set(name, applyState(log, state));
        return log.isAtEnd;
      });
    }
    return { ...followed, received: this.#received.splice(0) };
  }

  /** Reads one log to its end. The next pass returns its notes. Throws when the file system fails. */
  catchUp(log: FollowedLog, learn: RecordHandler): void {
    log.reader?.read(Number.MAX_SAFE_INTEGER, this.#eachOf(log, learn));
  }

  #eachOf(log: FollowedLog, learn: RecordHandler): EachRecord {
    return (record, segment, offset) => {
      if (kindOf(record) !== recordKinds.note) learn(log, record, segment, offset);
      else if (!isRetiredLog(log.name) && !log.reader?.isRereading) this.#readNote(log.name, record);
    };
  }

  /**
   * After a full pass: voids what this process has read in segments that were freed since, in the logs of workers that are no members. It
   * may have missed the tombstones of the sessions in them.
   */
  dropFreed(isMember: (name: string) => boolean): void {
    for (const log of this.#logs.values()) {
      if (!log.isAtEnd || isMember(log.name)) continue;
      const state = log.stateFile === null ? null : readOpenState(this.#files, log.stateFile);
      const compacted =
        this.#listed.includes(log.name) && log.segments.list().length > 0 ? 0 : (state?.firstSegment ?? 0);
      raiseFirstSegment(log, Math.max(log.segments.firstUnfreed(), compacted));
    }
  }

  /** Whether a file has been deleted that this process has open. That is usual for a moment: compaction deletes files. */
  get hasUnlinked(): boolean {
    return this.all.some(({ segments }) => segments.hasUnlinked);
  }

  /** Writes back what another program has deleted of the logs of workers that have ended. Call after a pass. False if that failed. */
  restore(hasEnded: (name: string) => boolean): boolean {
    try {
      // All logs first: a restore may need the room that is freed by switching to the copies in another log.
      const logs = this.all.map((log) => [log, log.reader === null ? [] : log.segments.findDeleted()] as const);
      this.awaitsRestore = logs.some(([{ name }, deleted]) => deleted.length > 0 && !hasEnded(name));
      for (const [{ name, segments, live, isAtEnd, isObsolete, state }, deleted] of logs) {
        if (deleted.length === 0 || isObsolete || (live === 0 && isAtEnd) || !hasEnded(name)) continue;
        for (const segment of deleted) segments.restore(segment, this.own.name);
        if (state === null || readState(this.#files, segments.folder) !== null) continue;
        const bytes = formatState(state);
        segments.create(stateName, this.own.name, bytes.length, (file) =>
          this.#files.writeSync(file, bytes, 0, bytes.length, 0),
        );
      }
      return true;
    } catch (error) {
      this.why = messageOf(error);
      return false;
    }
  }

  /** After a full pass that reached the end: counts the torn records of workers that have ended, and closes logs that are gone. */
  tidy(hasEnded: (name: string) => boolean, isMember: (name: string) => boolean): void {
    for (const log of this.#logs.values()) {
      if (log.reader === null || isMember(log.name)) continue;
      log.isTorn ||= hasEnded(log.name) && log.reader.hasTail;
      if (log.sessions + log.tombstones > 0 || this.#listed.includes(log.name)) continue;
      this.#close(log);
      this.#damaged += damageOf(log);
      this.#logs.delete(log.number);
    }
  }

  close(): void {
    for (const log of this.#logs.values()) this.#close(log);
  }

  #close(log: FollowedLog): void {
    log.segments.closeBelow(Number.POSITIVE_INFINITY);
    this.#replaceStateFile(log, null);
  }

  #replaceStateFile(log: FollowedLog, file: number | null): void {
    if (log.stateFile !== null) this.#files.closeSync(log.stateFile);
    log.stateFile = file;
  }

  #readState(log: FollowedLog): LogState | null {
    const file = unlessMissing(() => this.#files.openSync(join(log.segments.folder, stateName), 'r'));
    if (file === null) return null;
    this.#replaceStateFile(log, file);
    return readOpenState(this.#files, file);
  }

  #readNote(log: string, record: Buffer): void {
    try {
      this.#received.push({ log, note: readNote(new ByteReader(record, recordHeadBytes)) });
    } catch {
      this.#damaged += 1;
    }
  }

  /** Lists the logs and reads their states. The second listing has the logs that were restored before such a state was published. */
  #discover(states: Map<string, LogState | null>): true {
    this.why = null;
    this.#list();
    for (const log of this.#logs.values()) {
      if (log.reader !== null && !isRetiredLog(log.name)) states.set(log.name, this.#readState(log));
    }
    this.#list();
    return true;
  }

  #list(): void {
    this.#listed = unlessMissing(() => this.#files.readdirSync(this.#folder)) ?? [];
    const known = new Set(this.all.map(({ name }) => name));
    for (const name of this.#listed) if (!known.has(name)) this.#add(name, false);
  }

  #add(name: string, isOwn: boolean): FollowedLog {
    this.#numbers += 1;
    const segments = new Segments(this.#files, join(this.#folder, name));
    const reader = isOwn ? null : new LogReader(segments);
    const counts = {
      firstSegment: 0,
      hasVoid: false,
      live: 0,
      liveIn: new Map(),
      departedIn: 0,
      sessions: 0,
      bytes: 0,
      tombstones: 0,
      evictable: 0,
      unreturned: 0,
    };
    const known = { changedAt: 0, isTorn: false, isAtEnd: false, isObsolete: false, state: null, stateFile: null };
    const log = { number: this.#numbers, name, segments, reader, ...known, ...counts };
    this.#logs.set(log.number, log);
    return log;
  }
}

function applyState(log: FollowedLog, state: LogState): LogState {
  // If another program has deleted the later segments, the open one has the only records that are left.
  raiseFirstSegment(log, Math.min(state.firstSegment, log.reader?.segment ?? 0));
  log.state = state;
  return state;
}

/** Voids the index entries that point below this segment, and closes the files that the reader has left. */
export function raiseFirstSegment(log: FollowedLog, first: number): void {
  log.firstSegment = Math.max(log.firstSegment, first);
  for (const [segment, live] of log.liveIn) {
    if (segment >= log.firstSegment) continue;
    log.hasVoid = true;
    log.live -= live;
    log.liveIn.delete(segment);
  }
  log.segments.closeBelow(Math.min(log.firstSegment, log.reader?.segment ?? 0));
}

/** Adds an index entry to the totals of its log, or takes it away. */
export function countEntry(log: FollowedLog, entry: SessionSummary, sign: 1 | -1): void {
  log.bytes += sign * entry.bytes;
  if (entry.isDeleted) log.tombstones += sign;
  else log.sessions += sign;
  countEvictable(log, entry, sign);
  if (entry.base < log.firstSegment) return;
  log.live += sign * entry.size;
  const live = (log.liveIn.get(entry.base) ?? 0) + sign * entry.size;
  if (live === 0) log.liveIn.delete(entry.base);
  else log.liveIn.set(entry.base, live);
}

/** The part of `countEntry` that a session's first return changes. */
export function countEvictable(log: FollowedLog, entry: SessionSummary, sign: 1 | -1): void {
  const evictionClass = evictionClassOf(entry);
  if (evictionClass === null) return;
  log.evictable += sign;
  if (evictionClass !== 'returned') log.unreturned += sign;
}

const damageOf = ({ reader, segments, isTorn }: FollowedLog): number =>
  (reader?.damaged ?? 0) + segments.damaged + (isTorn ? 1 : 0);
