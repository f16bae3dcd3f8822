import { closeSync, constants, fstatSync, openSync, read, readSync, type Stats } from 'node:fs';
import { promisify } from 'node:util';
import { lentBytes } from '../connection/lent-buffers.ts';

/** A file as it was at its lookup. */
export interface FileState {
  readonly realPath: string;
  readonly stats: Stats;
  /** When it was last read to its end, in the time of `performance.now()`. */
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

/** Reads one state of a file, piece by piece. A read that may need the disk runs in the thread pool. */
export class FileReader {
  readonly #file: FileState;
  #fd: number | null = null;

  constructor(file: FileState) {
    this.#file = file;
  }

  /**
   * Calls `use` with the next piece of the range, which is overwritten after the call. False: the file has changed, and `use` was not
   * called. `to` is exclusive.
   */
  read(from: number, to: number, use: (piece: Buffer) => void): boolean | Promise<boolean> {
    const { stats, readAtMs } = this.#file;
    const isSmall = stats.size <= smallBytesMax;
    if (!isSmall || performance.now() - readAtMs > cachedMs)
      return this.#readInTurn(isSmall ? smallFiles : largeFiles, from, to, use);
    const fd = this.#open();
    if (fd === null) return false;
    cachedPiece ??= Buffer.allocUnsafeSlow(lentBytes);
    const bytes = readSync(fd, cachedPiece, 0, Math.min(lentBytes, to - from), from);
    return this.#deliver(fd, cachedPiece.subarray(0, bytes), from + bytes === to, use);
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
    const buffer = await queue.take();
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
    // A mix of old and new bytes must not look complete. Renaming or deleting the file changes neither of these values.
    const now = isLast ? fstatSync(fd) : this.#file.stats;
    if (now.mtimeMs !== this.#file.stats.mtimeMs || now.size !== this.#file.stats.size) return false;
    if (piece.length === 0 && !isLast) return false;
    if (openFiles > openFilesMax) this.close();
    use(piece);
    return true;
  }

  /** Null if the path now has another file, or none. */
  #open(): number | null {
    if (this.#fd !== null) return this.#fd;
    try {
      // Opening a pipe would wait for its writer.
      this.#fd = openSync(this.#file.realPath, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
    } catch (error) {
      if (isMissing(error)) return null;
      throw error;
    }
    openFiles += 1;
    if (!isSameFile(fstatSync(this.#fd), this.#file.stats)) this.close();
    return this.#fd;
  }
}

export const isMissing = (error: unknown): boolean =>
  ['ENOENT', 'ENOTDIR', 'ENAMETOOLONG', 'ELOOP'].includes((error as NodeJS.ErrnoException).code ?? '');
