import { closeSync, constants, fstatSync, openSync, read, readSync, type Stats, statSync } from 'node:fs';
import { promisify } from 'node:util';
import { attempt } from '@limpet/core';
import { arrivals } from '../connection/arrivals.ts';
import { lentBytes } from '../connection/lent-buffers.ts';

/** A file as it was at its lookup. */
export interface FileState {
  readonly realPath: string;
  readonly stats: Stats;
  /** When it was last written, or read to its end, in the time of `performance.now()`. */
  readAtMs: number;
}

/** The modification time would not do, because some build tools give all files the same one. */
export const isSameFile = (one: Stats, other: Stats): boolean =>
  one.ino === other.ino && one.ctimeMs === other.ctimeMs && one.size === other.size && one.dev === other.dev;

/** While more files are open, a download closes its file whenever it waits. If a deploy then replaces the file, the download is aborted. */
export const openFilesMax = 256;
let openFiles = 0;

const smallBytesMax = 1024 * 1024;
/** A small file is still in the page cache so long after it was read. */
const cachedMs = 10_000;

const readInThread = promisify(read);

/** Two threads of the pool, each with a buffer. Reads wait for one in the order of their arrival. */
class ReadQueue {
  readonly #free: Buffer[] = [];
  readonly #waiting: ((buffer: Buffer) => void)[] = [];
  #unmade = 2;

  take(): Buffer | Promise<Buffer> {
    if (this.#free.length === 0 && this.#unmade > 0) {
      this.#unmade -= 1;
      return Buffer.allocUnsafeSlow(lentBytes);
    }
    return this.#free.pop() ?? new Promise((resolve) => this.#waiting.push(resolve));
  }

  giveBack(buffer: Buffer): void {
    const next = this.#waiting.shift();
    if (next === undefined) this.#free.push(buffer);
    else next(buffer);
  }
}

/** Large files on a slow disk cannot take all four threads, so pages and scripts do not wait for them. */
const [smallFiles, largeFiles] = [new ReadQueue(), new ReadQueue()];
let cachedPiece: Buffer | undefined;

/** Opening a pipe would wait for its writer. */
const openFile = (realPath: string): number =>
  openSync(realPath, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);

/** Reads one state of a file, piece by piece. A read that may need the disk runs in the thread pool. */
export class FileReader {
  readonly file: FileState;
  #fd: number | null = null;
  /** The file after the last read. */
  #seen: Stats;

  /** Opens the file at the first read. */
  constructor(file: FileState) {
    this.file = file;
    this.#seen = file.stats;
  }

  /** Reads whichever file has the path now, even if another one replaces it. Throws if the file cannot be opened. */
  static open(realPath: string): FileReader {
    const fd = openFile(realPath);
    openFiles += 1;
    const stats = fstatSync(fd);
    const ageMs = Date.now() - stats.mtimeMs;
    const readAtMs = ageMs < -cachedMs ? Number.NEGATIVE_INFINITY : performance.now() - ageMs;
    const reader = new FileReader({ realPath, stats, readAtMs });
    reader.#fd = fd;
    return reader;
  }

  /**
   * Calls `use` with the next piece of the range, which is overwritten after the call. False: the file has changed, and `use` was not
   * called. `to` is exclusive.
   */
  read(from: number, to: number, use: (piece: Buffer) => void): boolean | Promise<boolean> {
    const { stats, readAtMs } = this.file;
    const isSmall = stats.size <= smallBytesMax;
    const fd = this.#open();
    if (fd === null) return false;
    if (!isSmall || performance.now() - readAtMs > cachedMs)
      return this.#readInTurn(isSmall ? smallFiles : largeFiles, from, to, use);
    cachedPiece ??= Buffer.allocUnsafeSlow(lentBytes);
    const bytes = readSync(fd, cachedPiece, 0, Math.min(lentBytes, to - from), from);
    return this.#deliver(fd, cachedPiece.subarray(0, bytes), from + bytes === to, use);
  }

  /** Call it before a wait. */
  pause(): void {
    if (openFiles > openFilesMax) this.close();
  }

  close(): void {
    if (this.#fd === null) return;
    openFiles -= 1;
    closeSync(this.#fd);
    this.#fd = null;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #readInTurn(queue: ReadQueue, from: number, to: number, use: (piece: Buffer) => void): Promise<boolean> {
    const turn = queue.take();
    if (turn instanceof Promise) this.pause();
    const buffer = await turn;
    if (queue === largeFiles) await arrivals.passed;
    try {
      const fd = this.#open();
      if (fd === null) return false;
      const { bytesRead } = await readInThread(fd, buffer, 0, Math.min(lentBytes, to - from), from);
      return this.#deliver(fd, buffer.subarray(0, bytesRead), from + bytesRead === to, use);
    } finally {
      queue.giveBack(buffer);
    }
  }

  #deliver(fd: number, piece: Buffer, isLast: boolean, use: (piece: Buffer) => void): boolean {
    if (!this.#hasSameBytes(fstatSync(fd)) || (piece.length === 0 && !isLast)) return false;
    use(piece);
    return true;
  }

  /** `cp -p` and rsync put the modification time back, so a new change time counts as a write unless a change of names explains it. */
  #hasSameBytes(now: Stats): boolean {
    const seen = this.#seen;
    if (now.mtimeMs !== seen.mtimeMs || now.size !== seen.size) return false;
    this.#seen = now;
    if (now.ctimeMs === seen.ctimeMs || now.nlink !== seen.nlink) return true;
    return attempt(() => statSync(this.file.realPath).ino, null) !== now.ino;
  }

  /** Null if the path now has another file, or none. */
  #open(): number | null {
    if (this.#fd !== null) return this.#fd;
    try {
      this.#fd = openFile(this.file.realPath);
    } catch (error) {
      if (isMissing(error)) return null;
      throw error;
    }
    openFiles += 1;
    if (!isSameFile(fstatSync(this.#fd), this.#seen)) this.close();
    return this.#fd;
  }
}

export const isMissing = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'].includes((error as NodeJS.ErrnoException).code ?? '');

export const isForbidden = (error: unknown): boolean =>
  ['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '');
