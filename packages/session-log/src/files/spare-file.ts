import { dirname } from 'node:path';
import { type LogFiles, unlessMissing } from './log-files.ts';

/** The size of the file beside logs in memory, and the least beside others. */
const smallBytes = 256 * 1024;
/** The size beside synced logs, which share a disk with other programs. */
const largeBytes = 4 * 1024 * 1024;
/** A small file system gives only this share of its size to a large spare file. */
const fileSystemShare = 1 / 16;
/** Sign-outs leave so much for the states of new workers. */
const stateBytes = smallBytes / 2;
/** What is freed at a time: a block for a folder and one for a file. */
const stepBytes = 8 * 1024;
/** A write may need more than one step, and another process may take the room first. */
const attemptsMax = 3;

/**
 * Holds room back for the time when another program fills the file system. That program may take every block that becomes free, so the
 * file takes back at once what a write has not needed, and what the log of an ended worker has freed. All workers share the file.
 */
export class SpareFile {
  readonly #files: LogFiles;
  readonly #path: string;
  readonly #bytesMax: number;

  constructor(files: LogFiles, path: string, isSynced: boolean) {
    this.#files = files;
    this.#path = path;
    this.#bytesMax = isSynced ? largeBytes : smallBytes;
  }

  /** Creates or enlarges the file while there is plenty of room. */
  fill(): void {
    this.#grow((freeBytes) => (freeBytes < 8 * smallBytes ? 0 : freeBytes / 8));
  }

  /** Call right after a few blocks have become free. */
  regain(): void {
    this.#grow((_, exists) => (exists ? 2 * stepBytes : 0));
  }

  /** Frees room for a write that has failed on a full file system, and repeats it. Returns whether `write` has succeeded. */
  spendOn(purpose: 'state' | 'end', write: () => boolean): boolean {
    let isWritten = false;
    let attempts = 0;
    for (; !isWritten && attempts < attemptsMax && this.#shrink(purpose === 'end' ? stateBytes : 0); attempts += 1)
      isWritten = write();
    if (attempts > 0) this.#grow(() => attempts * stepBytes);
    return isWritten;
  }

  /** Returns false if the file has no more than `bytesMin`, or cannot be changed. */
  #shrink(bytesMin: number): boolean {
    try {
      const { size } = this.#files.statSync(this.#path);
      if (size <= bytesMin) return false;
      this.#files.truncateSync(this.#path, Math.max(0, size - stepBytes));
      return true;
    } catch {
      return false;
    }
  }

  /** Appends as many of the wanted bytes as fit. */
  #grow(wantedBytes: (freeBytes: number, exists: boolean) => number): void {
    const [files, path] = [this.#files, this.#path];
    try {
      const found = unlessMissing(() => files.statSync(path));
      const size = found?.size ?? 0;
      if (size >= this.#bytesMax) return;
      const { bsize, blocks, bavail } = files.statfsSync(dirname(path));
      const fullBytes = Math.min(this.#bytesMax, Math.max(smallBytes, fileSystemShare * blocks * bsize));
      const bytes = Math.floor(Math.min(fullBytes - size, wantedBytes(bavail * bsize, found !== null)));
      if (bytes <= 0) return;
      const file = files.openSync(path, found === null ? 'w+' : 'r+', 0o600);
      try {
        files.writeSync(file, Buffer.alloc(bytes), 0, bytes, size);
      } finally {
        files.closeSync(file);
      }
    } catch {
      // The file keeps what it has.
    }
  }
}
