import {
  isCompactionDue,
  isCrowded,
  type LogUsage,
  reserveShare,
  type SessionId,
  snapshot,
  type WorkingRecord,
  type WritePriority,
} from '@limpet/core';
import { tombstonesMax } from '../rules/expiry.ts';
import { Compaction, Reclamation, SegmentScan } from './compaction.ts';
import type { RecordInput } from './entries.ts';
import type { LogRoom } from './log-room.ts';
import { type FollowedLog, isRetiredLog, type LogSet } from './log-set.ts';
import type { LogWriter } from './log-writer.ts';
import type { SessionIndex } from './session-index.ts';
import type { SpareFile } from './spare-file.ts';

/** Where a rewrite gets a session from. */
export interface RewriteSource {
  /** The session if it is in memory. */
  readonly cached: (id: SessionId) => WorkingRecord | null;
  /** Drops from a session that was read from the log what is no longer asked for. */
  readonly trim: (record: WorkingRecord) => void;
}

/** The share of the reserve that copies may take while they wait for the disk. The rest stays for sign-outs. */
const reserveUsedShare = 3 / 4;

const keepAll: RewriteSource = { cached: () => null, trim: () => {} };

/** What `SessionLog` shares with its maintenance. */
interface MaintainedParts {
  readonly log: {
    idOf(key: Uint8Array): SessionId | null;
    load(id: SessionId): WorkingRecord | null;
    forget(key: Uint8Array): void;
    write(entries: readonly RecordInput[], priority: WritePriority): boolean;
  };
  readonly room: LogRoom;
  readonly spare: SpareFile | null;
  readonly index: SessionIndex;
  readonly logs: LogSet;
  readonly writer: LogWriter;
  readonly segmentBytesMin: number;
  readonly segmentBytes: (usage: LogUsage) => number;
  readonly whenDurable: (done: (isDurable: boolean) => void) => void;
}

/**
 * Compacts this process's log, frees the logs of workers that have ended, and restores deleted files.
 *
 * A segment is _freed_ when a worker has emptied its file, because no session needs it any more. An entry of the index is _void_ if it
 * points into a freed segment. A worker _withholds_ its state, and so releases no view, while files of its log are missing.
 * A _note_ is a message to the other workers that is written into the log (`Note` in record-body.ts). Compaction does not copy notes, so
 * it deletes a segment with a fresh one without emptying it, and the others can still read that through their open file.
 */
export class LogMaintenance {
  readonly #parts: MaintainedParts;
  readonly #compaction: Compaction;
  readonly #reclamation: Reclamation;
  #voidScan: SegmentScan | null = null;
  /** The logs of ended workers, as `reclaim` last found them. */
  #ended: readonly FollowedLog[] = [];
  /** Responses that compaction has had to copy since the last `runPeriodicWork`. They are not live, but it would copy them again and again. */
  #keptResponseBytes = 0;
  /** The segments that have got notes in this period of `runPeriodicWork`, and those of the period before. */
  #notesIn = [new Set<number>(), new Set<number>()] as const;

  constructor(parts: MaintainedParts) {
    const { index, logs, writer, room, spare, whenDurable } = parts;
    const hasRoomFor = (bytes: number): boolean => this.#hasRoomForCopies(bytes);
    const shared = { index, whenDurable, hasRoomFor, freed: () => room.measure() };
    const hasFreshNotes = (segment: number) => this.#notesIn.some((notes) => notes.has(segment));
    this.#parts = parts;
    this.#compaction = new Compaction({ ...shared, log: logs.own, writer, hasFreshNotes });
    this.#reclamation = new Reclamation({
      ...shared,
      freed() {
        spare?.regain();
        room.measure();
      },
    });
  }

  /** The size of the segments of all logs whose deletion waits for the disk. */
  get #rewrittenBytes(): number {
    return this.#compaction.rewrittenBytes + this.#reclamation.rewrittenBytes;
  }

  /** Beyond the reserve, copies leave as much room as they take, for the writes that come during the sync. */
  #hasRoomForCopies(bytes: number): boolean {
    const [{ room }, rewrittenBytes] = [this.#parts, this.#rewrittenBytes];
    if (rewrittenBytes === 0) return true;
    const segmentBytes = this.#parts.segmentBytes(room.usage);
    return (
      rewrittenBytes + segmentBytes <= this.#reserveBytes || room.has('change', bytes + segmentBytes + rewrittenBytes)
    );
  }

  /** This log's part of the reserve, which those share that still grow. Without it, a full log would free only one segment for each sync. */
  get #reserveBytes(): number {
    const { room, logs } = this.#parts;
    const growing = logs.all.filter((log) => !this.#ended.includes(log));
    return (reserveUsedShare * reserveShare * room.limitBytes) / growing.length;
  }

  /** The room that the next sync frees, as far as the reserve can lend it meanwhile. */
  get freeingBytes(): number {
    const rewrittenBytes = this.#rewrittenBytes;
    return rewrittenBytes === 0 ? 0 : Math.min(rewrittenBytes, this.#reserveBytes);
  }

  /** Tells compaction of a note in this segment, which the other workers have yet to read. */
  keepNotesIn(segment: number): void {
    this.#notesIn[0].add(segment);
  }

  /** Records which segments of former workers are freed, so that the entries that point into them count as void. */
  dropFreed(isMember: (name: string) => boolean): void {
    this.#parts.logs.dropFreed(isMember);
  }

  /** Does about `bytesMax` of work to remove void entries from the index, and returns true if there may be more. */
  forgetVoid(bytesMax: number): boolean {
    const { index, logs, log } = this.#parts;
    if (this.#voidScan?.isDone !== false) {
      const next = logs.all.find(({ hasVoid }) => hasVoid);
      if (next === undefined) return false;
      next.hasVoid = false;
      this.#voidScan = new SegmentScan(index, next.number, next.firstSegment - 1);
    }
    return this.#voidScan.step(bytesMax, (key) => {
      log.forget(key);
      return true;
    });
  }

  /** Counts torn records, and closes logs that are gone (`LogSet.tidy`). */
  closeEndedLogs(hasEnded: (name: string) => boolean, isMember = (name: string) => !hasEnded(name)): void {
    const { logs, spare } = this.#parts;
    const before = logs.size;
    logs.tidy(hasEnded, isMember);
    // The state file and the folder of a deleted log keep their room until the last worker has closed that file.
    for (let closed = before - logs.size; closed > 0; closed -= 1) spare?.regain();
  }

  /** Whether this process has files to restore. */
  get isRestoreDue(): boolean {
    return this.#parts.writer.isWithheld || this.#parts.writer.isStateDeleted;
  }

  /** Whether it has files to restore, or holds deleted ones that their writer restores. That writer may need their room to go on. */
  get isRestoring(): boolean {
    return this.#parts.logs.awaitsRestore || this.isRestoreDue;
  }

  /**
   * Restores from its open files what another program has deleted of this process's log, and of the logs of workers that have ended.
   * Switches to the files that others have restored, and measures the free space. Call after `readOthers`.
   */
  restore(hasEnded: (name: string) => boolean = isRetiredLog): void {
    const restored = [this.#parts.writer.restore(), this.#parts.logs.restore(hasEnded)];
    // Without a free file descriptor nothing can be listed. That alone must not hold up a view.
    this.#parts.writer.isWithheld = restored.includes(false) && this.#parts.logs.hasUnlinked;
    this.#parts.writer.publishAgain();
    this.#parts.room.measure();
  }

  /** The work that is due about once a second. It includes `restore`. */
  runPeriodicWork(hasEnded: (name: string) => boolean = isRetiredLog): void {
    this.restore(hasEnded);
    this.#parts.spare?.fill();
    this.#keptResponseBytes = 0;
    this.#notesIn = [new Set(), this.#notesIn[0]];
    this.#reclamation.restart();
  }

  /** Deletes the log of a worker that has ended. If that fails, the log stays listed and the caller tries again. */
  deleteLog(name: string): void {
    const log = this.#parts.logs.all.find((one) => one.name === name);
    if (log === undefined || log.segments.unknown !== null) return;
    this.#reclamation.delete(log);
  }

  /**
   * Frees the segments of ended workers' logs that no session needs. With `takeOver`, which copies a session to this log or returns false if
   * that has to wait, it also does about `bytesMax` of work to empty one. Returns true if there is more.
   */
  reclaim(hasEnded: (name: string) => boolean, bytesMax = 0, takeOver?: (key: Uint8Array) => boolean): boolean {
    const ended = this.#parts.logs.all.filter(
      ({ name, isAtEnd, segments }) => isAtEnd && segments.unknown === null && hasEnded(name),
    );
    this.#ended = ended;
    this.#reclamation.free(ended);
    return takeOver !== undefined && this.#reclamation.step(bytesMax, ended, takeOver);
  }

  /** Makes reclamation check all sessions of its segment again. */
  restartReclamation(): void {
    this.#reclamation.restart();
  }

  /**
   * Does about `bytesMax` of compaction work on this process's log, and returns true if there is more. `isIdle`: no request waits for the
   * processor, so even a few outdated records are worth it.
   */
  compact(bytesMax: number, source: RewriteSource = keepAll, isIdle = false): boolean {
    const isDue = (): boolean => {
      const [{ own }, { usage: measured }, { rewrittenBytes }] = [this.#parts.logs, this.#parts.room, this.#compaction];
      const usage = { ...measured, bytes: measured.bytes - this.#rewrittenBytes };
      const segmentBytes = this.#parts.segmentBytes(usage);
      const slackBytes = Math.min(segmentBytes, this.#parts.segmentBytesMin);
      // The tombstones in other logs are kept for as long as this one has older records of their sessions.
      if (
        hasDeparted(own) &&
        (isCrowded(usage) || this.#parts.logs.all.some(({ tombstones }) => tombstones > tombstonesMax))
      )
        return true;
      return isCompactionDue(
        {
          bytes: this.#parts.writer.recordBytes - rewrittenBytes - this.#keptResponseBytes,
          liveBytes: own.live,
          segmentBytes,
          slackBytes,
          isIdle,
        },
        usage,
      );
    };
    return this.#compaction.step(bytesMax, isDue, (key) => this.rewrite(key, source, 'reserve'));
  }

  /** Writes a session of this process's log whole, without what is no longer asked for. Returns false if there is no room. */
  rewrite(key: Uint8Array, { cached, trim }: RewriteSource, priority: WritePriority): boolean {
    const id = this.#parts.log.idOf(key);
    if (id === null) return true;
    const known = cached(id);
    const record = known ?? this.#parts.log.load(id);
    if (record === null) return true;
    if (known === null) trim(record);
    this.#keptResponseBytes += record.responseBytes;
    return this.#parts.log.write([{ kind: 'whole', record: snapshot(record) }], priority);
  }
}

/** Whether the log still has older records of sessions that are in another log now. */
export const hasDeparted = ({ departedIn, firstSegment }: FollowedLog): boolean =>
  departedIn >= Math.max(1, firstSegment);
