import {
  appendFileSync,
  closeSync,
  copyFile,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { attempt } from '@limpet/core';
import { type Pace, processPace, whilePaused, writeLog } from '@limpet/system';
import { freeBytesAt } from '../base/files.ts';
import { describeDropped, LineReader } from './line-reader.ts';
import { OutputTimeIndex } from './output-times.ts';

/** How often the files are polled. Under load that costs less than an event for each line. */
const pollMs = 100;
/** How soon a receiver that is behind is asked again. */
const behindMs = 20;
/** Read from one file in one turn; the rest comes in the next. */
const readBytesMax = 256 * 1024;
const readLinesMax = 16_000;
/** More unread output than this is not emitted in one turn: that would hold up a failover, and standard output would drop most of it. */
const burstBytesMax = 6 * 1024 * 1024;
/** A file above this is copied to `<name>.1` and truncated. */
export const fileBytesMax = 64 * 1024 * 1024;
/** On a small volume a file is rotated sooner: all files together, without their copies, get this share of the free room. */
const roomShare = 1 / 8;
/** Nor is it rotated below this size, unless the volume is full. */
const fileBytesMin = 64 * 1024;

export interface OutputFileOptions {
  /** The pids of the processes that write the file. Each leads a process group. */
  readonly writers?: () => readonly number[];
  readonly bytesMax?: number;
}

/** A moved or deleted file that processes still write to. Their new lines are copied to the current file. */
interface FormerFile {
  readonly fd: number;
  readonly lines: LineReader;
  /** The lines up to here are in no other file. */
  keptBytes: number;
}

/** The output file of one node or balancer. Its processes write it, and the supervisor tails it. */
export class OutputFile {
  #fd: number;
  readonly path: string;
  readonly #onLine: (line: string) => void;
  #lines: LineReader;
  #former: readonly FormerFile[] = [];
  /** The copy that the last rotation has made, while some of its lines are unread. */
  #copy: number | null = null;
  readonly #bytesMax: number;
  readonly #writers: () => readonly number[];
  readonly #times: OutputTimeIndex;
  /** At the last poll. */
  #size: number;
  /** Whether a process may have this very file open. At first, that may be one which an earlier supervisor has started. */
  #isLent = true;
  #isRotating = false;
  #isClosed = false;
  #wasFull = false;

  /** Appends to `path` and gives every line written from now on. */
  constructor(
    path: string,
    onLine: (line: string) => void,
    { writers = () => [], bytesMax = fileBytesMax }: OutputFileOptions = {},
  ) {
    this.path = path;
    this.#onLine = onLine;
    this.#bytesMax = bytesMax;
    this.#writers = writers;
    this.#fd = openSync(path, 'a+', 0o600);
    this.#size = fstatSync(this.#fd).size;
    this.#lines = new LineReader(this.#fd, this.#size, onLine);
    this.#times = new OutputTimeIndex(path);
    this.#recordTime();
  }

  #recordTime(): void {
    this.#times.record(fstatSync(this.#fd));
  }

  /** The descriptor for a new process. It stays open after `renew`, because the process cannot be given another. */
  lend(): number {
    this.#isLent = true;
    return this.#fd;
  }

  /** Opens the path again if the file was moved or deleted. */
  renew(): void {
    const { ino, nlink } = fstatSync(this.#fd);
    if (statSync(this.path, { throwIfNoEntry: false })?.ino === ino) return;
    const fd = openSync(this.path, 'a+', 0o600);
    if (nlink > 0 || this.#copy !== null || !this.#isLent) this.#catchUp();
    if (this.#isLent) {
      const lines = new LineReader(this.#fd, this.#lines.position, (line) => writeLog(this.#fd, `${line}\n`));
      this.#former = [...this.#former, { fd: this.#fd, lines, keptBytes: lines.position }];
    } else closeSync(this.#fd);
    this.#isLent = false;
    this.#lines.finish();
    this.#fd = fd;
    this.#lines = new LineReader(fd, fstatSync(fd).size, this.#onLine);
    this.#recordTime();
  }

  #read(bytes: number): void {
    if (this.#copy !== null) {
      if (!this.#lines.readRestFrom(this.#copy, bytes, readLinesMax)) return;
      closeSync(this.#copy);
      this.#copy = null;
    }
    this.#lines.read(bytes, readLinesMax);
  }

  #catchUp(): void {
    if (this.#copy !== null) this.#closeCopy(this.#copy, Number.POSITIVE_INFINITY);
    this.#lines.catchUp();
  }

  get #unreadBytes(): number {
    return (this.#copy === null ? 0 : fstatSync(this.#copy).size) + fstatSync(this.#fd).size - this.#lines.position;
  }

  /** Call before the next copy replaces this one. */
  #closeCopy(copy: number, bytesMax = burstBytesMax): void {
    const { size } = fstatSync(copy);
    if (size - this.#lines.position <= bytesMax) this.#lines.catchUp(copy);
    else this.#lines.dropUntil(size);
    this.#lines.position = 0;
    closeSync(copy);
    this.#copy = null;
  }

  /** Emits new lines, reading at most `bytes`, and returns whether more wait. `roomBytes`: this file's part of the free room of its volume. */
  readNew(roomBytes = Number.POSITIVE_INFINITY, bytes = readBytesMax): boolean {
    const bytesMax = Math.min(this.#bytesMax, Math.max(fileBytesMin, roomShare * roomBytes));
    for (const former of this.#former) this.#copyLines(former, bytesMax);
    this.#read(bytes);
    const { size } = fstatSync(this.#fd);
    const hasGrown = size !== this.#size;
    this.#size = size;
    if (hasGrown) this.#recordTime();
    // By its size, not by what has been read: a writer may be faster than the reader.
    if ((hasGrown && size >= bytesMax) || (roomBytes === 0 && size >= fileBytesMin)) this.#rotate();
    if (roomBytes === 0 && !this.#wasFull && hasGrown)
      this.#onLine(`limpet: the volume of ${this.path} is full: output is lost until there is room`);
    this.#wasFull = roomBytes === 0 && (this.#wasFull || hasGrown);
    return this.#copy !== null || this.#lines.position < size;
  }

  /** Also truncates the former file, which would otherwise grow until its writer ends, even after logrotate has deleted it. */
  #copyLines(former: FormerFile, bytesMax: number): void {
    const { fd, lines } = former;
    lines.catchUp();
    if (former.keptBytes > 0 && fstatSync(fd).nlink === 0) former.keptBytes = 0;
    else if (lines.position - former.keptBytes < bytesMax) return;
    this.#truncate(fd, former.keptBytes, () => lines.catchUp());
    lines.position = former.keptBytes;
  }

  /** Call when the writer has died: emits the rest, including an unfinished last line. Unless `isLast`, a burst is left to later reads. */
  finish(isLast = false): void {
    for (const { fd, lines, keptBytes } of this.#former) {
      lines.catchUp();
      lines.finish();
      attempt(() => ftruncateSync(fd, Math.min(keptBytes, lines.position)), undefined);
      closeSync(fd);
    }
    this.#former = [];
    this.#recordTime();
    if (!isLast && (this.#unreadBytes > burstBytesMax || !this.#lines.fitsOneTurn(this.#copy ?? this.#fd))) return;
    this.#catchUp();
    this.#lines.finish();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#copy !== null) this.#closeCopy(this.#copy);
    closeSync(this.#fd);
    for (const { fd } of this.#former) closeSync(fd);
  }

  /** Rotates by copy and truncate, because the writers keep the file open. They append, so they continue at its start. */
  #rotate(): void {
    if (this.#isRotating) return;
    this.#isRotating = true;
    const [fd, lines, copyPath] = [this.#fd, this.#lines, `${this.path}.1`];
    if (this.#copy !== null) this.#closeCopy(this.#copy);
    // A former file may have been moved to this name, and must not be written to.
    attempt(() => rmSync(copyPath, { force: true }), undefined);
    copyFile(this.path, copyPath, (error) => {
      this.#isRotating = false;
      // The descriptor may be another file's by now.
      if (this.#isClosed || lines !== this.#lines) return;
      try {
        // New output matters more than a part of the old.
        if (error !== null) rmSync(copyPath, { force: true });
        let copiedBytes = attempt(() => statSync(copyPath).size, null);
        this.#truncate(fd, 0, () => {
          if (copiedBytes !== null) copiedBytes = this.#completeCopy(copyPath, copiedBytes);
          if (copiedBytes === null) lines.catchUp();
        });
        // The unread lines are emitted from the copy, at the usual pace. All at once, they would be too many for standard output.
        this.#copy = attempt(() => openSync(copyPath, 'r'), null);
        if (this.#copy === null) this.#lines.position = 0;
        this.#size = 0;
        this.#recordTime();
      } catch {
        // The disk is not writable, so the file keeps its size.
      }
    });
  }

  /**
   * Adds to the copy what the file has beyond `copiedBytes`, and returns the new value of that. If the writers have outrun the copy by more
   * than a whole file, it adds only the newest part. If the volume is full it deletes the copy and returns null: new output matters more.
   */
  #completeCopy(copyPath: string, copiedBytes: number): number | null {
    try {
      const { size } = fstatSync(this.#fd);
      // The reader goes on at its position in the copy, so nothing before that may be left out.
      const readBytes = Math.max(copiedBytes, Math.min(size, this.#lines.position));
      const newest = Math.max(readBytes, size - this.#bytesMax);
      appendRange(this.#fd, copiedBytes, readBytes, copyPath);
      if (newest > readBytes) appendFileSync(copyPath, `\n${describeDropped(newest - readBytes, 'rotated')}\n`);
      appendRange(this.#fd, newest, size, copyPath);
      return size;
    } catch {
      rmSync(copyPath, { force: true });
      return null;
    }
  }

  /**
   * Cuts a file to `size`, after `save` has taken its lines. A line that came between the two would be lost, and no process can make
   * another one reopen its output. So the writers are paused for these last steps, which take about a millisecond.
   */
  #truncate(fd: number, size: number, save: () => unknown): void {
    save();
    whilePaused(this.#writers(), () => {
      save();
      ftruncateSync(fd, size);
    });
  }
}

function appendRange(fd: number, start: number, end: number, path: string): void {
  const buffer = Buffer.allocUnsafe(readBytesMax);
  for (let at = start; at < end; at += buffer.length)
    appendFileSync(path, buffer.subarray(0, readSync(fd, buffer, 0, Math.min(buffer.length, end - at), at)));
}

/** Follows a set of files with one timer. */
export class OutputFollower {
  readonly #files = new Set<OutputFile>();
  readonly #stopPolls: () => void;
  #timer: NodeJS.Timeout | undefined;
  #isBehind: (() => boolean) | null = null;

  constructor(pace: Pace = processPace) {
    this.#stopPolls = pace.every(pollMs, () => this.#readAll());
  }

  /** Reads without pauses while lines wait, and not at all while their receiver `isBehind`. */
  paceBy(isBehind: () => boolean): void {
    this.#isBehind = isBehind;
  }

  /** For a quiet cluster, which does not poll: reads shortly, and then for as long as there is more. */
  readSoon(delayMs = pollMs): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      this.#readAll();
    }, delayMs).unref();
  }

  #readAll(): void {
    const [first] = this.#files;
    const roomBytes = first === undefined ? 0 : freeBytesAt(dirname(first.path)) / this.#files.size;
    const waiting = [...this.#files].filter((file) => file.readNew(roomBytes, this.#isBehind?.() ? 0 : readBytesMax));
    if (waiting.length > 0) this.readSoon(this.#isBehind === null ? pollMs : this.#isBehind() ? behindMs : 0);
  }

  add(file: OutputFile): void {
    this.#files.add(file);
  }

  /** Emits the remaining lines and closes the file. */
  remove(file: OutputFile): void {
    if (!this.#files.delete(file)) return;
    file.finish(true);
    file.close();
  }

  renew(): void {
    for (const file of this.#files) file.renew();
  }

  close(): void {
    this.#stopPolls();
    for (const file of this.#files) this.remove(file);
  }
}
