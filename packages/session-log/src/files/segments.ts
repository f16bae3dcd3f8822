import { randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import { crc32 } from 'node:zlib';
import { type LogFiles, nodeFiles, readState, syncPath, syncPathNow, unlessMissing } from './log-files.ts';
import { isIntact, lengthOfRecord, type RecordPosition, recordHeadBytes } from './record-head.ts';

/**
 * A segment is one file of a log: a 32-byte head, then records. Segments are numbered consecutively. Compaction deletes the oldest after
 * rewriting its live records.
 */

/** Goes up when an earlier version could not read the records. The head of a segment is the same in all formats. */
export const logFormat = 1;
export const segmentHeadBytes = 32;

const magic = Buffer.from('LIMPETSL', 'latin1');
const formatAt = 8;
const syncAt = 12;
const sumAt = 28;
const namePattern = /^[0-9]{8,15}\.log$/;

export const segmentName = (number: number): string => `${String(number).padStart(8, '0')}.log`;

export const parseSegmentName = (name: string): number | null =>
  namePattern.test(name) ? Number(name.slice(0, -'.log'.length)) : null;

/**
 * `sync` is a marker at the start of every record, by which a reader finds the next record after damage. It is random, so that a user
 * cannot fake a record inside session data.
 */
export function makeSegmentHead(): { readonly head: Buffer; readonly sync: number } {
  const head = Buffer.alloc(segmentHeadBytes);
  magic.copy(head);
  head.writeUInt16LE(logFormat, formatAt);
  const sync = randomBytes(4).readUInt32LE(0) | 1;
  head.writeUInt32LE(sync >>> 0, syncAt);
  head.writeUInt32LE(crc32(head.subarray(0, sumAt)), sumAt);
  return { head, sync: sync >>> 0 };
}

export type SegmentHead =
  | { readonly kind: 'segment'; readonly sync: number; readonly isDamaged: boolean }
  /** The head is still being written, or its writer was killed before finishing it. */
  | { readonly kind: 'unfinished' }
  | { readonly kind: 'unreadable'; readonly why: string };

export function parseSegmentHead(head: Buffer): SegmentHead {
  if (head.length < segmentHeadBytes) return { kind: 'unfinished' };
  const sync = head.readUInt32LE(syncAt);
  if (head.readUInt32LE(sumAt) !== crc32(head.subarray(0, sumAt))) return { kind: 'segment', sync, isDamaged: true };
  const format = head.readUInt16LE(formatAt);
  if (format !== logFormat) {
    return { kind: 'unreadable', why: `it has format ${format}, and this version of Limpet reads format ${logFormat}` };
  }
  return { kind: 'segment', sync, isDamaged: false };
}

/**
 * Finds the marker of a segment whose head is damaged in its records; null if none is intact. It is that of the last record. What a user
 * has made to look like records inside the data of a damaged record is followed by real ones, and is never taken for them.
 */
export function recoverSync(segment: Buffer): number | null {
  let found: number | null = null;
  for (let at = segmentHeadBytes; at + recordHeadBytes <= segment.length;) {
    const sync = segment.readUInt32LE(at);
    const length = sync % 2 === 1 ? lengthOfRecord(segment, at, sync) : null;
    const fits = length !== null && at + length <= segment.length;
    // The next marker is compared first, or damage of random bytes would cost a checksum of megabytes at many offsets.
    const isFollowed = fits && (at + length + 4 > segment.length || segment.readUInt32LE(at + length) === sync);
    if (isFollowed && isIntact(segment.subarray(at, at + length))) [found, at] = [sync, at + length];
    // Do not search the data of a torn last record.
    else if (sync === found && length !== null && !fits) break;
    else at += 1;
  }
  return found;
}

/** An open segment. It stays readable when its file is deleted. */
export interface Segment {
  readonly number: number;
  /** Replaced when the file was deleted and has been restored. */
  file: number;
  readonly sync: number;
  /** Records were written to it or read from it since the last sync. */
  isDirty: boolean;
}

const head = Buffer.allocUnsafeSlow(segmentHeadBytes);
/** Files that are synced together can share a commit of the file system's journal. Each takes a file descriptor meanwhile. */
const syncsAtOnce = 16;
const copyBytes = 1024 * 1024;
let record = Buffer.allocUnsafeSlow(64 * 1024);

/** The files of one log. Methods throw the errors of the file system, except for a missing file. */
export class Segments {
  readonly files: LogFiles;
  readonly folder: string;
  readonly #open = new Map<number, Segment>();
  #isFolderDirty = false;
  /** The paths that `sync` is working on. */
  #syncing: readonly string[] = [];
  /** Segments whose head is damaged. Their records are read all the same. */
  damaged = 0;
  /** Names a segment in the format of a later version; null when there is none. */
  unknown: string | null = null;

  constructor(files: LogFiles, folder: string) {
    this.files = files;
    this.folder = folder;
  }

  pathOf(number: number): string {
    return join(this.folder, segmentName(number));
  }

  /** The numbers of the files in the folder, in order. */
  list(): readonly number[] {
    const numbers = (unlessMissing(() => this.files.readdirSync(this.folder)) ?? []).map(parseSegmentName);
    return numbers.filter((number) => number !== null).sort((a, b) => a - b);
  }

  /** Opens the first readable segment above this number; null when there is none. */
  openAfter(number: number): Segment | null {
    for (let after = number; ;) {
      // List again each time: compaction may delete every listed file before one of them is opened.
      const next = this.list().find((one) => one > after);
      if (next === undefined) return null;
      const segment = this.#open.get(next) ?? this.#openFile(next);
      if (segment !== null) return segment;
      // Its head may have been finished just now. That is certain once a later segment exists.
      if (!this.list().some((one) => one > next)) return null;
      const finished = this.#openFile(next);
      if (finished !== null) return finished;
      after = next;
    }
  }

  /** Opens the segments in this range that were missing when a reader passed them, and returns the first. */
  openRestored(from: number, below: number): Segment | null {
    const open = [...this.#open.keys()].filter((number) => number >= from && number < below);
    if (open.length >= below - from) return null;
    const skipped = this.list().filter((number) => number >= from && number < below && !this.#open.has(number));
    return skipped.flatMap((number) => this.#openFile(number) ?? [])[0] ?? null;
  }

  /** Whether the file of an open segment has been deleted. Needs no free file descriptor. */
  get hasUnlinked(): boolean {
    return [...this.#open.values()].some(({ file }) => this.files.fstatSync(file).nlink === 0);
  }

  /**
   * The open segments that are no longer in the folder, newest first: restored in this order, no session is ever without its tombstone.
   * Switches to the files that another process has restored, which frees the room of the deleted ones.
   */
  findDeleted(): readonly Segment[] {
    const present = this.#open.size === 0 ? [] : this.list();
    const deleted = [...this.#open.values()].filter((segment) => {
      if (this.isFreed(segment.number)) return false;
      if (!present.includes(segment.number)) return true;
      if (this.files.fstatSync(segment.file).nlink > 0) return false;
      const file = unlessMissing(() => this.#openCopy(segment));
      if (file !== null) this.#replaceFile(segment, file);
      return file === null;
    });
    return deleted.sort((a, b) => b.number - a.number);
  }

  /** Copies a deleted segment back into the folder. Nobody may append to it any more. `by`: the name of this process's log. */
  restore(segment: Segment, by: string): void {
    const { files } = this;
    const { size } = files.fstatSync(segment.file);
    const chunk = Buffer.allocUnsafe(Math.min(size, copyBytes));
    this.create(segmentName(segment.number), by, size, (copy) => {
      for (let at = 0; at < size;) {
        const bytes = files.readSync(segment.file, chunk, 0, Math.min(chunk.length, size - at), at);
        if (bytes === 0) break;
        at += files.writeSync(copy, chunk, 0, bytes, at);
      }
    });
    this.#replaceFile(segment, this.#openCopy(segment));
  }

  /** Makes a file of `size` bytes that gets its name only when `fill` has returned. Other processes may make the same file meanwhile. */
  create(name: string, by: string, size: number, fill: (file: number) => void): void {
    const { files, folder } = this;
    files.mkdirSync(folder, { recursive: true, mode: 0o700 });
    const { bsize, blocks, bavail } = files.statfsSync(folder);
    // An attempt that cannot succeed would take the last free bytes from the requests.
    if (blocks > 0 && bavail * bsize < size) throw new Error(`ENOSPC: no room to restore ${join(folder, name)}`);
    const draft = join(folder, `${name}.${by}`);
    const file = files.openSync(draft, 'w+', 0o600);
    try {
      fill(file);
      files.renameSync(draft, join(folder, name));
    } catch (error) {
      unlessMissing(() => files.unlinkSync(draft));
      throw error;
    } finally {
      files.closeSync(file);
    }
  }

  /** Writable, because compaction empties a segment through its descriptor. */
  #openCopy({ number }: Segment): number {
    return this.files.openSync(this.pathOf(number), 'r+');
  }

  #replaceFile(segment: Segment, file: number): void {
    this.files.closeSync(segment.file);
    segment.file = file;
    segment.isDirty = true;
    this.#isFolderDirty = true;
  }

  add(number: number, file: number, sync: number): Segment {
    const segment = { number, file, sync, isDirty: true };
    this.#open.set(number, segment);
    this.#isFolderDirty = true;
    return segment;
  }

  /** The bytes of a record, valid until the next call on any log; null when they are not there. */
  read({ segment, offset, length }: RecordPosition): Buffer | null {
    const file = this.#open.get(segment)?.file;
    if (file === undefined) return null;
    if (length > record.length) record = Buffer.allocUnsafeSlow(2 * length);
    return this.files.readSync(file, record, 0, length, offset) === length ? record.subarray(0, length) : null;
  }

  closeBelow(first: number): void {
    for (const { number, file } of this.#open.values()) {
      if (number >= first) continue;
      // On the thread pool: the last close of a deleted file frees all its pages.
      this.files.close(file, () => {});
      this.#open.delete(number);
    }
  }

  /** Frees the room of a segment that this process has written, although a worker that starts or is blocked has it open. */
  empty(number: number): void {
    const file = this.#open.get(number)?.file;
    if (file !== undefined) this.files.ftruncateSync(file, 0);
  }

  /** Whether this open segment has been emptied, here or in another process. */
  isFreed(number: number): boolean {
    const file = this.#open.get(number)?.file;
    return file !== undefined && this.files.fstatSync(file).size === 0;
  }

  /** The number above the open segments that have been freed; 0 if there is none. */
  firstUnfreed(): number {
    const open = [...this.#open.keys()].sort((a, b) => a - b);
    const unfreed = open.findIndex((number) => !this.isFreed(number));
    return unfreed === 0 ? 0 : (open.at(unfreed < 0 ? -1 : unfreed - 1) ?? -1) + 1;
  }

  /**
   * Frees segments of a log whose writer has ended. Oldest first: after a kill in between, no session is left without the tombstone in a
   * later segment. Each is emptied, so that its room is free although other workers have it open, and they can tell it from a file that
   * another program has deleted. The last one stays as an empty file, which shows that none is missing before it.
   */
  freeBelow(first: number): void {
    const { files } = this;
    const numbers = this.list().filter((number) => number < first);
    for (const number of numbers) {
      const path = this.pathOf(number);
      unlessMissing(() => {
        // Saved sessions may be another name of the same file.
        if (files.statSync(path).nlink > 1) files.unlinkSync(path);
        files.closeSync(files.openSync(path, 'w+', 0o600));
        if (number !== numbers.at(-1)) files.unlinkSync(path);
      });
    }
  }

  /** The size of the segments from `first` on and before `end`. */
  bytesBetween(first: number, end: number): number {
    const numbers = this.list().filter((number) => number >= first && number < end);
    return numbers.reduce((sum, number) => sum + this.files.statSync(this.pathOf(number)).size, 0);
  }

  /** Throws when a file cannot be freed. The folder is removed in the background. */
  deleteAll(): void {
    this.freeBelow(Number.POSITIVE_INFINITY);
    this.files.rm(this.folder, { recursive: true, force: true }, () => {});
  }

  /** Syncs the dirty segments, and the folders if segments were added. Call it only when the last call has ended. */
  async sync(): Promise<void> {
    const { paths, undo } = this.#takeDirty();
    this.#syncing = paths;
    try {
      for (let at = 0; at < paths.length; at += syncsAtOnce)
        await Promise.all(paths.slice(at, at + syncsAtOnce).map(syncPath));
    } catch (error) {
      undo();
      throw error;
    } finally {
      this.#syncing = [];
    }
  }

  /** Like `sync`, but blocks the event loop. It includes what a `sync` has begun. */
  syncNow(): void {
    const { paths, undo } = this.#takeDirty();
    try {
      for (const path of new Set([...this.#syncing, ...paths])) syncPathNow(path);
      this.#syncing = [];
    } catch (error) {
      undo();
      throw error;
    }
  }

  #takeDirty(): { readonly paths: readonly string[]; readonly undo: () => void } {
    const dirty = [...this.#open.values()].filter(({ isDirty }) => isDirty);
    const folders = this.#isFolderDirty ? [this.folder, dirname(this.folder)] : [];
    const mark = (isDirty: boolean): void => {
      for (const segment of dirty) segment.isDirty = isDirty;
      this.#isFolderDirty = isDirty;
    };
    mark(false);
    return { paths: [...dirty.map(({ number }) => this.pathOf(number)), ...folders], undo: () => mark(true) };
  }

  #openFile(number: number): Segment | null {
    const file = unlessMissing(() => this.files.openSync(this.pathOf(number), 'r'));
    if (file === null) return null;
    try {
      const parsed = parseSegmentHead(head.subarray(0, this.files.readSync(file, head, 0, head.length, 0)));
      if (parsed.kind === 'unreadable') this.unknown ??= `${this.pathOf(number)}: ${parsed.why}`;
      if (parsed.kind !== 'segment') return null;
      if (!parsed.isDamaged) return this.add(number, file, parsed.sync);
      const bytes = Buffer.allocUnsafeSlow(this.files.fstatSync(file).size);
      const sync = recoverSync(bytes.subarray(0, this.files.readSync(file, bytes, 0, bytes.length, 0)));
      this.damaged += 1;
      return this.add(number, file, sync ?? parsed.sync);
    } finally {
      if (!this.#open.has(number)) this.files.closeSync(file);
    }
  }
}

/** Whether the log of a worker lacks its state, or a segment that the state counts on. */
export function hasMissingFiles(folder: string): boolean {
  const first = readState(nodeFiles, folder)?.firstSegment;
  if (first === undefined) return true;
  const segments = new Segments(nodeFiles, folder);
  const numbers = segments.list().filter((number) => number >= first);
  const isFreed = (number: number) => nodeFiles.statSync(segments.pathOf(number)).size === 0;
  return numbers.some((number, at) => number !== (numbers[at - 1] ?? first - 1) + 1 && !isFreed(number));
}

/** Opens the logs in `folder`, to which nobody writes, so that they can be restored if another program deletes them. */
export function holdLogs(folder: string): { restore(): void; close(): void } {
  const logs = nodeFiles.readdirSync(folder).map((name) => new Segments(nodeFiles, join(folder, name)));
  for (const log of logs) log.openRestored(1, Number.POSITIVE_INFINITY);
  return {
    restore() {
      for (const log of logs) for (const segment of log.findDeleted()) log.restore(segment, 'held');
    },
    close() {
      for (const log of logs) log.closeBelow(Number.POSITIVE_INFINITY);
    },
  };
}
