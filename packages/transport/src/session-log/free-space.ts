import type { LogFiles } from './log-files.ts';

/**
 * Keeps a reserve on the file system of the logs. Compaction writes before it frees, so a log that had used the last byte could never
 * shrink again, and no user could sign out.
 */
export class FreeSpace {
  readonly #files: LogFiles;
  readonly #folder: string;
  readonly #reserveBytes: () => number;
  /** Bytes that may be written before the file system is asked again. */
  #allowance = 0;
  #wantedBytes = 0;
  /** The size of the file system, as last measured. */
  totalBytes = Number.POSITIVE_INFINITY;
  /** Why changes are refused; null when they are not. */
  why: string | null = null;

  constructor(files: LogFiles, folder: string, reserveBytes: () => number) {
    this.#files = files;
    this.#folder = folder;
    this.#reserveBytes = reserveBytes;
  }

  /** Whether `bytes` can be written without using the reserve. */
  take(bytes: number): boolean {
    this.#allowance -= bytes;
    if (this.#allowance < 0) this.measure(bytes);
    return this.why === null;
  }

  /** After a refusal nothing is allowed until the refused write would fit: else small writes would hide that the log is full. */
  measure(bytes = 0): void {
    if (this.why === null) this.#wantedBytes = Math.min(bytes, this.#reserveBytes());
    const wantedBytes = Math.max(bytes, this.#wantedBytes);
    this.why = null;
    try {
      const { bsize, blocks, bavail } = this.#files.statfsSync(this.#folder);
      const free = bavail * bsize;
      // A file system without a size limit reports no blocks.
      if (blocks > 0) this.totalBytes = blocks * bsize;
      if (blocks > 0 && free - wantedBytes < this.#reserveBytes()) {
        this.why = `ENOSPC: only ${Math.floor(free / 1024)} KiB are free, which compaction needs`;
      }
    } catch {
      // The write itself reports what is wrong with the folder.
    }
    // Up to 32 workers write there, and together they may use half of the reserve unnoticed.
    this.#allowance = this.why === null ? this.#reserveBytes() / 64 : 0;
  }
}
