import {
  appendFileSync,
  closeSync,
  copyFile,
  existsSync,
  fstatSync,
  ftruncateSync,
  openSync,
  readSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname } from 'node:path';
import { type Pace, processPace, writeLog } from '@limpet/transport';
import { freeBytesAt } from '../base/files.ts';
import { whilePaused } from '../base/proc.ts';
import { LineReader } from './line-reader.ts';
import { OutputTimeIndex } from './output-times.ts';

/** How often the files are polled. Under load that costs less than an event for each line. */
const pollMs = 100;
/** Read from one file in one turn; the rest comes in the next. */
const readBytesMax = 256 * 1024;
/** A file above this is copied to `<name>.1` and truncated. */
const fileBytesMax = 64 * 1024 * 1024;
/** On a small volume a file is rotated sooner: all files together, without their copies, get this share of the free room. */
const roomShare = 1 / 8;
/** Nor is it rotated below this size, unless the volume is full. */
const fileBytesMin = 64 * 1024;

export interface OutputFileOptions {
  /** The pids of the processes that write the file. Each leads a process group. */
  readonly writers?: () => readonly number[];
  readonly bytesMax?: number;
}

/** The output file of one node or balancer. Its processes write it, and the supervisor tails it. */
export class OutputFile {
  fd: number;
  readonly path: string;
  readonly #onLine: (line: string) => void;
  #lines: LineReader;
  /** Deleted files that processes still write to. Their new lines are copied to the current file. */
  #deleted: readonly { readonly fd: number; readonly lines: LineReader }[] = [];
  readonly #bytesMax: number;
  readonly #writers: () => readonly number[];
  readonly #times: OutputTimeIndex;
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
    this.fd = openSync(path, 'a+', 0o600);
    this.#lines = new LineReader(this.fd, fstatSync(this.fd).size, onLine);
    this.#times = new OutputTimeIndex(path);
    this.#recordTime();
  }

  #recordTime(): void {
    this.#times.record(fstatSync(this.fd));
  }

  /** Recreates the file if it was deleted. */
  renew(): void {
    if (existsSync(this.path)) return;
    const former = { fd: this.fd, lines: new LineReader(this.fd, this.#lines.position, (line) => this.#append(line)) };
    this.#lines.finish();
    this.fd = openSync(this.path, 'a+', 0o600);
    this.#lines = new LineReader(this.fd, 0, this.#onLine);
    this.#deleted = [...this.#deleted, former];
    this.#recordTime();
  }

  #append(line: string): void {
    writeLog(this.fd, `${line}\n`);
  }

  /** Emits new lines, reading at most `readBytesMax`, and returns whether there were any. `roomBytes`: this file's part of the free room of its volume. */
  readNew(roomBytes = Number.POSITIVE_INFINITY): boolean {
    const bytesMax = Math.min(this.#bytesMax, Math.max(fileBytesMin, roomShare * roomBytes));
    for (const { fd, lines } of this.#deleted) {
      lines.read(readBytesMax);
      // A deleted file uses disk space until its writer ends, so it is truncated.
      if (fstatSync(fd).size >= bytesMax) this.#truncate(fd, lines, null);
    }
    const { position } = this.#lines;
    this.#lines.read(readBytesMax);
    const hasGrown = this.#lines.position !== position;
    if (hasGrown) this.#recordTime();
    // By its size, not by what has been read: a writer may be faster than `readBytesMax`.
    if (hasGrown && fstatSync(this.fd).size >= bytesMax) this.#rotate();
    if (roomBytes === 0 && this.#lines.position >= fileBytesMin) this.#rotate();
    if (roomBytes === 0 && !this.#wasFull && hasGrown)
      this.#onLine(`limpet: the volume of ${this.path} is full: output is lost until there is room`);
    this.#wasFull = roomBytes === 0 && (this.#wasFull || hasGrown);
    return hasGrown;
  }

  /** Call when the writer has died: emits the rest, including an unfinished last line. */
  finish(): void {
    for (const { fd, lines } of this.#deleted) {
      lines.read(Number.MAX_SAFE_INTEGER);
      lines.finish();
      closeSync(fd);
    }
    this.#deleted = [];
    this.#recordTime();
    this.#lines.read(this.#bytesMax);
    this.#lines.finish();
  }

  close(): void {
    this.#isClosed = true;
    for (const { fd } of [this, ...this.#deleted]) closeSync(fd);
  }

  /** Rotates by copy and truncate, because the writers keep the file open. They append, so they continue at its start. */
  #rotate(): void {
    if (this.#isRotating) return;
    this.#isRotating = true;
    const [fd, copyPath] = [this.fd, `${this.path}.1`];
    copyFile(this.path, copyPath, (error) => {
      this.#isRotating = false;
      // The descriptor may be another file's by now.
      if (this.#isClosed || fd !== this.fd) return;
      try {
        // New output matters more than a part of the old.
        if (error !== null) rmSync(copyPath, { force: true });
        this.#truncate(fd, this.#lines, error === null ? copyPath : null);
        this.#recordTime();
      } catch {
        // The disk is not writable, so the file keeps its size.
      }
    });
  }

  /**
   * Emits and copies the rest of a file, and empties it. A line that came between the last read and the truncation would be lost, and no
   * process can make another one reopen its output. So the writers are paused for these last steps, which take about a millisecond.
   */
  #truncate(fd: number, lines: LineReader, copyPath: string | null): void {
    const catchUp = (): void => {
      lines.read(Number.MAX_SAFE_INTEGER);
      if (copyPath !== null) completeCopy(fd, copyPath);
    };
    catchUp();
    whilePaused(this.#writers(), () => {
      catchUp();
      ftruncateSync(fd, 0);
    });
    lines.position = 0;
  }
}

/** Adds to the copy what the file has beyond it. If the volume is full the copy goes, because new output matters more than the old. */
function completeCopy(fd: number, copyPath: string): void {
  try {
    const buffer = Buffer.allocUnsafe(readBytesMax);
    const { size } = fstatSync(fd);
    for (let at = statSync(copyPath).size; at < size; at += buffer.length)
      appendFileSync(copyPath, buffer.subarray(0, readSync(fd, buffer, 0, Math.min(buffer.length, size - at), at)));
  } catch {
    rmSync(copyPath, { force: true });
  }
}

/** Follows a set of files with one timer. */
export class OutputFollower {
  readonly #files = new Set<OutputFile>();
  readonly #stopPolls: () => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(pace: Pace = processPace) {
    this.#stopPolls = pace.every(pollMs, () => this.#readAll());
  }

  /** For an idle cluster, which does not poll: reads shortly, and then for as long as there is more. */
  readSoon(): void {
    this.#timer ??= setTimeout(() => {
      this.#timer = undefined;
      if (this.#readAll()) this.readSoon();
    }, pollMs).unref();
  }

  /** Returns whether there was new output. */
  #readAll(): boolean {
    const [first] = this.#files;
    const roomBytes = first === undefined ? 0 : freeBytesAt(dirname(first.path)) / this.#files.size;
    return [...this.#files].filter((file) => file.readNew(roomBytes)).length > 0;
  }

  add(file: OutputFile): void {
    this.#files.add(file);
  }

  /** Emits the remaining lines and closes the file. */
  remove(file: OutputFile): void {
    if (!this.#files.delete(file)) return;
    file.finish();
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
