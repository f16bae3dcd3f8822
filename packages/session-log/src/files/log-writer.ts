import { basename, join } from 'node:path';
import { messageOf } from '@limpet/core';
import { formatState, initialState, type LogFiles, type LogState, stateName, unlessMissing } from './log-files.ts';
import { makeSegmentHead, type Segment, type Segments, segmentHeadBytes } from './segments.ts';
import type { SpareFile } from './spare-file.ts';

/** Offsets are stored in 32 bits. */
const offsetMax = 2 ** 31;

/** Appends to the log of this process. Bytes that `append` has accepted belong to the kernel: no signal can take them back. */
export class LogWriter {
  readonly #segments: Segments;
  readonly #files: LogFiles;
  readonly #segmentBytes: () => number;
  readonly #spare: SpareFile | null;
  #current: Segment | null = null;
  #offset = 0;
  /** A failed write may have left bytes behind `#offset`. */
  #isTorn = false;
  #isClosed = false;
  /** The bytes of each earlier segment, oldest first. */
  readonly #sealed = new Map<number, number>();
  #sealedBytes = 0;
  #state = initialState;
  #published: LogState | null = initialState;
  #stateFile: number | null = null;
  /** While files are missing the state is not written, so that a new worker waits instead of relying on incomplete logs. */
  isWithheld = false;
  /** Why the last write failed; null when it did not. */
  why: string | null = null;

  /** `segmentBytes`: how large a segment should become. */
  constructor(segments: Segments, segmentBytes: () => number, spare: SpareFile | null) {
    this.#spare = spare;
    this.#segments = segments;
    this.#files = segments.files;
    this.#segmentBytes = segmentBytes;
  }

  /** The size of all segments. */
  get bytes(): number {
    return this.#sealedBytes + this.#offset;
  }

  /** The size of their records. */
  get recordBytes(): number {
    return Math.max(0, this.bytes - segmentHeadBytes * (this.#sealed.size + 1));
  }

  /** The offset of the next append in the segment that `prepare` returned. */
  get offset(): number {
    return this.#offset;
  }

  /** The oldest segment that is no longer written to. */
  get oldest(): number | null {
    return this.sealedAfter(0);
  }

  /** The oldest such segment above this number. */
  sealedAfter(number: number): number | null {
    for (const sealed of this.#sealed.keys()) if (sealed > number) return sealed;
    return null;
  }

  /** The size of the segments up to this number. */
  bytesThrough(number: number): number {
    let sum = 0;
    for (const [sealed, bytes] of this.#sealed) {
      if (sealed > number) break;
      sum += bytes;
    }
    return sum;
  }

  /** Whether another program has deleted the state file, as it does with the whole folder. One system call. */
  get isStateDeleted(): boolean {
    return this.#stateFile !== null && this.#files.fstatSync(this.#stateFile).nlink === 0;
  }

  /** Whether the last write failed for lack of room. */
  get isFull(): boolean {
    return /ENOSPC|EDQUOT/.test(this.why ?? '');
  }

  /** The segment for the next append of this size; null if none can be written. `grownMax`: the size at which a segment takes no more. */
  prepare(bytes: number, grownMax: number): Segment | null {
    if (this.#isClosed) return null;
    // Publish the state first. Without it, later workers cannot tell that this one has ended, and would keep its log.
    if (this.#current === null && this.#published !== this.#state && !this.publish({})) return null;
    const isLarge = this.#offset > segmentHeadBytes && this.#offset + bytes > this.#segmentBytes();
    // Without a file descriptor for a new segment, the current one grows on.
    if (this.#current === null || isLarge) this.roll();
    return this.#offset > Math.min(grownMax, offsetMax) ? null : this.#current;
  }

  /** Returns false if the write failed. Readers then ignore all of it. */
  append(segment: Segment, bytes: Buffer): boolean {
    try {
      this.#cutTorn();
      this.#write(segment.file, bytes, this.#offset);
    } catch (error) {
      this.#isTorn = true;
      this.#attempt(() => this.#cutTorn());
      this.why = messageOf(error);
      return false;
    }
    this.#offset += bytes.length;
    segment.isDirty = true;
    this.why = null;
    return true;
  }

  /** Starts the next segment. Once its head is complete, readers treat the previous one as final. */
  roll(): boolean {
    // The last chance to cut a failed write off this segment. If that fails too, readers skip its bytes and count them as damage.
    this.#attempt(() => this.#cutTorn());
    return this.#attempt(() => {
      const number = (this.#current?.number ?? 0) + 1;
      const { head, sync } = makeSegmentHead();
      const file = this.#create(this.#segments.pathOf(number));
      try {
        this.#write(file, head, 0);
      } catch (error) {
        this.#files.closeSync(file);
        throw error;
      }
      if (this.#current !== null) this.#sealed.set(this.#current.number, this.#offset);
      this.#sealedBytes += this.#offset;
      this.#current = this.#segments.add(number, file, sync);
      this.#offset = segmentHeadBytes;
    });
  }

  /** Deletes the oldest segment, whose live records have been rewritten. `empties`: also for the readers that have it open. */
  delete(number: number, empties: boolean): boolean {
    // A segment must not outlast a later one: that may have the tombstone of a session in it.
    if (!this.#attempt(() => unlessMissing(() => this.#files.unlinkSync(this.#segments.pathOf(number))))) return false;
    if (empties) this.#attempt(() => this.#segments.empty(number));
    this.#sealedBytes -= this.#sealed.get(number) ?? 0;
    this.#sealed.delete(number);
    this.#segments.closeBelow(number + 1);
    return true;
  }

  /** Changes the state file; false when that failed, and `publishAgain` will retry. */
  publish(change: Partial<LogState>): boolean {
    this.#state = { ...this.#state, ...change };
    if (this.isWithheld) return true;
    const write = (): void => {
      this.#stateFile ??= this.#create(join(this.#segments.folder, stateName));
      this.#write(this.#stateFile, formatState(this.#state), 0);
      this.#published = this.#state;
    };
    // Without its state a new worker would keep all later ones waiting, and their users could not even read.
    return this.#attempt(write) || (this.isFull && this.#spare?.spendOn('state', () => this.#attempt(write)) === true);
  }

  /** Writes back the segments that another program has deleted. False if that failed. */
  restore(): boolean {
    const segments = this.#segments;
    let deleted: readonly Segment[] = [];
    if (!this.#attempt(() => (deleted = segments.findDeleted()))) return false;
    // Readers have the deleted file open, and would miss what is appended to its copy.
    if (deleted[0] === this.#current && !this.roll()) return false;
    return deleted.every((segment) => this.#attempt(() => segments.restore(segment, basename(segments.folder))));
  }

  /** Writes the state if that has failed or was withheld, or if its file was deleted. */
  publishAgain(): void {
    this.#attempt(() => {
      const names = unlessMissing(() => this.#files.readdirSync(this.#segments.folder)) ?? [];
      if (!names.includes(stateName)) this.#closeState();
    });
    if (this.#published !== this.#state) this.publish({});
  }

  close(): void {
    this.#isClosed = true;
    this.#closeState();
  }

  #closeState(): void {
    if (this.#stateFile === null) return;
    this.#files.closeSync(this.#stateFile);
    this.#stateFile = null;
    this.#published = null;
  }

  #create(path: string): number {
    this.#files.mkdirSync(this.#segments.folder, { recursive: true, mode: 0o700 });
    return this.#files.openSync(path, 'w+', 0o600);
  }

  #cutTorn(): void {
    if (this.#isTorn && this.#current !== null) this.#files.ftruncateSync(this.#current.file, this.#offset);
    this.#isTorn = false;
  }

  #write(file: number, bytes: Buffer, at: number): void {
    // On a nearly full disk a write is partial, and only the next one fails.
    for (let done = 0; done < bytes.length;) {
      done += this.#files.writeSync(file, bytes, done, bytes.length - done, at + done);
    }
  }

  #attempt(act: () => unknown): boolean {
    if (this.#isClosed) return false;
    try {
      act();
      return true;
    } catch (error) {
      this.why = messageOf(error);
      return false;
    }
  }
}
