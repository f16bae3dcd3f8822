import { attempt } from '@limpet/core';
import { type FollowedLog, raiseFirstSegment } from './log-set.ts';
import type { LogWriter } from './log-writer.ts';
import type { SessionIndex } from './session-index.ts';

/*
 * Room is freed one segment at a time, so it takes no more than a segment or two to free any amount. Compaction does so in the worker's own
 * log, reclamation in the logs of dead workers. While rewritten segments wait for the disk, both go on with the next ones, so that one sync
 * frees many.
 */

/** Calls back when all records written or read so far are durable enough to delete older ones; with false if the sync failed. */
type WhenDurable = (done: (isDurable: boolean) => void) => void;

/** The cost of scanning one index entry, in bytes rewritten in the same time. */
const scanBytes = 2;
const rowsPerScan = 256;
/** The fixed cost of rewriting a session, in the same unit. */
const rewriteBytes = 1_024;

/** Goes through the sessions that need one segment, in slices. */
export class SegmentScan {
  readonly log: number;
  readonly segment: number;
  readonly #index: SessionIndex;
  /** The next row of the index; 0 when all are scanned. */
  #row: number;
  readonly #keys: Uint8Array[] = [];

  constructor(index: SessionIndex, log: number, segment: number) {
    this.#index = index;
    this.log = log;
    this.segment = segment;
    this.#row = index.size;
  }

  get isDone(): boolean {
    return this.#row === 0 && this.#keys.length === 0;
  }

  /** Does about `bytesMax` of work. Returns false if `rewrite` has, which then gets the same session again. */
  step(bytesMax: number, rewrite: (key: Uint8Array) => boolean): boolean {
    const { log, segment } = this;
    for (let left = bytesMax; left > 0 && !this.isDone;) {
      const key = this.#keys.at(-1);
      if (key !== undefined) {
        const entry = this.#index.get(key);
        if (entry?.log === log && entry.base <= segment && !rewrite(key)) return false;
        left -= rewriteBytes + (entry?.size ?? 0);
        this.#keys.pop();
      } else {
        left -= scanBytes * Math.min(rowsPerScan, this.#row);
        this.#row = this.#index.findNeeding(this.#row, rowsPerScan, log, segment, this.#keys);
      }
    }
    return true;
  }
}

export interface CompactionParts {
  readonly index: SessionIndex;
  /** The log of this process. */
  readonly log: FollowedLog;
  readonly writer: LogWriter;
  /** Whether the segment may have notes that their recipients have yet to read. */
  readonly hasFreshNotes: (segment: number) => boolean;
  readonly whenDurable: WhenDurable;
  /** Whether so many bytes of copies fit beside those that wait for the disk. */
  readonly hasRoomFor: (bytes: number) => boolean;
  /** Called after files were deleted. */
  readonly freed: () => void;
}

/** Rewrites the sessions that need the oldest segment of this process's log, and deletes it. */
export class Compaction {
  readonly #parts: CompactionParts;
  #scan: SegmentScan | null = null;
  /** No session needs this segment, or one before it. */
  #rewritten = 0;
  /** The deletions that wait for the disk. */
  #waiting = 0;

  constructor(parts: CompactionParts) {
    this.#parts = parts;
  }

  /** Whether a rewritten segment is still there. */
  get #hasRewritten(): boolean {
    return (this.#parts.writer.oldest ?? Number.POSITIVE_INFINITY) <= this.#rewritten;
  }

  /** The size of the segments whose deletion waits for the disk. */
  get rewrittenBytes(): number {
    return this.#waiting === 0 ? 0 : this.#parts.writer.bytesThrough(this.#rewritten);
  }

  /** Does about `bytesMax` of work, and returns true if more is ready. `rewrite` appends a whole session, or returns false. */
  step(bytesMax: number, isDue: () => boolean, rewrite: (key: Uint8Array) => boolean): boolean {
    // The last sync or deletion has failed.
    if (this.#waiting === 0 && this.#hasRewritten) return this.#delete();
    const scan = this.#scan ?? this.#begin(isDue);
    if (scan === null || !scan.step(bytesMax, rewrite)) return false;
    if (!scan.isDone) return true;
    [this.#scan, this.#rewritten] = [null, scan.segment];
    return this.#delete();
  }

  #begin(isDue: () => boolean): SegmentScan | null {
    const { index, log, writer, hasRoomFor } = this.#parts;
    if (!isDue()) return null;
    if (writer.oldest === null) writer.roll();
    const next = writer.sealedAfter(this.#rewritten);
    if (next === null || !hasRoomFor(log.liveIn.get(next) ?? 0)) return null;
    this.#scan = new SegmentScan(index, log.number, next);
    return this.#scan;
  }

  /** Returns false if the deletion has failed at once. */
  #delete(): boolean {
    const { log, writer, whenDurable, freed, hasFreshNotes } = this.#parts;
    const last = this.#rewritten;
    this.#waiting += 1;
    whenDurable((isDurable) => {
      this.#waiting -= 1;
      if (!isDurable) return;
      for (let segment = writer.oldest; segment !== null && segment <= last; segment = writer.oldest) {
        // Publish first: a reader that missed this segment must drop its index entries from older ones.
        if (!writer.publish({ firstSegment: segment + 1 }) || !writer.delete(segment, !hasFreshNotes(segment))) return;
        log.firstSegment = segment + 1;
        freed();
      }
    });
    return this.#waiting > 0 || !this.#hasRewritten;
  }
}

/** The oldest segment of the log that a session needs; infinity if there is none. */
const firstNeeded = ({ liveIn }: FollowedLog): number => Math.min(...liveIn.keys());

type ReclamationParts = Pick<CompactionParts, 'index' | 'whenDurable' | 'hasRoomFor' | 'freed'>;

/** Segments of a dead worker's log whose deletion waits for the disk. */
interface Deletion {
  readonly log: FollowedLog;
  /** The first segment that stays. */
  readonly first: number;
  readonly bytes: number;
}

/**
 * Frees the logs of dead workers. Every worker has the whole index, so each can tell that no session needs a segment, without an agreement
 * of all and whatever the view.
 */
export class Reclamation {
  readonly #parts: ReclamationParts;
  readonly #deletions = new Set<Deletion>();
  #scan: SegmentScan | null = null;

  constructor(parts: ReclamationParts) {
    this.#parts = parts;
  }

  /** The size of the segments whose deletion waits for the disk. */
  get rewrittenBytes(): number {
    let sum = 0;
    for (const { bytes } of this.#deletions) sum += bytes;
    return sum;
  }

  /** The first segment of the log that is neither freed nor waits for that. */
  #firstKept(log: FollowedLog): number {
    let kept = Math.max(1, log.firstSegment);
    for (const one of this.#deletions) if (one.log === log) kept = Math.max(kept, one.first);
    return kept;
  }

  #hasUnneeded(log: FollowedLog): boolean {
    return !log.isObsolete && firstNeeded(log) > this.#firstKept(log);
  }

  /** Frees the segments that nothing needs, in logs that have been read to their ends since their writers ended. */
  free(ended: readonly FollowedLog[]): void {
    for (const log of ended) {
      const first = firstNeeded(log);
      if (!this.#hasUnneeded(log)) continue;
      if (first === Number.POSITIVE_INFINITY) this.delete(log);
      else
        this.#whenDurable(log, first, () => {
          log.segments.freeBelow(first);
          raiseFirstSegment(log, first);
        });
    }
  }

  /** Deletes a whole log. */
  delete(log: FollowedLog): void {
    // An emptied file no longer shows that its last write was torn.
    log.isTorn ||= log.reader?.hasTail === true;
    this.#whenDurable(log, Number.POSITIVE_INFINITY, () => {
      log.segments.deleteAll();
      log.isObsolete = true;
    });
  }

  /**
   * Passes the sessions of one segment to `takeOver`, and returns true if more work is ready. All workers choose the segment that has the
   * least left to copy. So they work on the same one, and finish it after a crash instead of filling the reserve with parts of many.
   */
  step(bytesMax: number, ended: readonly FollowedLog[], takeOver: (key: Uint8Array) => boolean): boolean {
    if (this.#scan?.isDone !== false) {
      // Copies go into the reserve. While a segment cannot be freed, more of them would use it up.
      if (ended.some((log) => this.#hasUnneeded(log))) return false;
      const leftIn = (log: FollowedLog) => log.liveIn.get(firstNeeded(log)) ?? 0;
      const [log] = ended.filter(leftIn).sort((a, b) => leftIn(a) - leftIn(b) || (a.name < b.name ? -1 : 1));
      if (log === undefined || (this.#scan?.log === log.number && this.#scan.segment === firstNeeded(log)))
        return false;
      if (!this.#parts.hasRoomFor(leftIn(log))) return false;
      this.#scan = new SegmentScan(this.#parts.index, log.number, firstNeeded(log));
    }
    return this.#scan.step(bytesMax, takeOver);
  }

  /** Makes the next step look at all sessions of its segment again: some may have got another primary, or have expired. */
  restart(): void {
    this.#scan = null;
  }

  #whenDurable(log: FollowedLog, first: number, free: () => void): void {
    const kept = this.#firstKept(log);
    if (first <= kept) return;
    const deletion = { log, first, bytes: attempt(() => log.segments.bytesBetween(kept, first), 0) };
    this.#deletions.add(deletion);
    this.#parts.whenDurable((isDurable) => {
      this.#deletions.delete(deletion);
      try {
        if (isDurable) free();
      } catch {
        // The files are still there, so it is tried again.
      }
      this.#parts.freed();
    });
  }
}
