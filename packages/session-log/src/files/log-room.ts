import { join } from 'node:path';
import { excessBytes, hasFileRoom, type LogUsage, liveShares, type WritePriority } from '@limpet/core';
import { type LogFiles, unlessMissing } from './log-files.ts';
import { parseSegmentName } from './segments.ts';

export interface LogRoomOptions {
  readonly files: LogFiles;
  readonly folder: string;
  readonly bytesMax: number;
  readonly liveBytes: () => number;
  /** Bytes of files that only wait for a sync to be deleted. Writes may count on that room. */
  readonly freeingBytes: () => number;
}

/** The logs leave the rest of their file system's room to others, and to files that are deleted and still open. */
const fileSystemShare = 0.9;
/** A write above this share of the limit can be refused by a log that is not full. */
const largeShare = 1 / 16;
/** The files are measured after so many bytes at most. */
const unmeasuredBytesMax = 1024 * 1024;

const formatMb = (bytes: number): string => `${(bytes / 1024 ** 2).toFixed(1)} MB`;

/**
 * Measures the logs of all workers against their budget. Workers share no counter: each measures the files again after a small part of
 * the budget, so together they can exceed a limit only by a part of the reserve.
 */
export class LogRoom {
  readonly #options: LogRoomOptions;
  /** The sizes of the segments that are no longer written to, by path. */
  #sealed = new Map<string, number>();
  #bytes = 0;
  #limitBytes: number;
  /** Bytes that may be written or read before the next measurement. */
  #allowance = -1;
  #refused: { readonly priority: WritePriority; readonly bytes: number; readonly growth: number } | null = null;

  constructor(options: LogRoomOptions) {
    this.#options = options;
    this.#limitBytes = options.bytesMax;
  }

  get usage(): LogUsage {
    if (this.#allowance < 0) this.measure();
    return { bytes: this.#bytes, liveBytes: this.#options.liveBytes(), limitBytes: this.#limitBytes };
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  /** Whether the limit is the budget, and not what the file system leaves. */
  get isBudget(): boolean {
    return this.#limitBytes === this.#options.bytesMax;
  }

  /** Why writes are refused; null once the last refused one would fit. Smaller ones must not hide that the log is full. */
  get why(): string | null {
    const refused = this.#refused;
    if (refused === null || this.has(refused.priority, refused.bytes, refused.growth)) {
      this.#refused = null;
      return null;
    }
    return this.describe(refused.priority, refused.bytes);
  }

  /** The figures that leave no room for a write of `added` bytes. */
  describe(priority: WritePriority, added: number): string {
    const { bytes, liveBytes, limitBytes } = this.usage;
    const limit = `${this.isBudget ? '--session-log-bytes allows' : 'ENOSPC: its file system leaves it'} ${formatMb(limitBytes)}`;
    const share = `${100 * liveShares[priority === 'new' ? 'new' : 'change']} %`;
    const large = added > largeShare * limitBytes ? `; a write of ${formatMb(added)} does not fit` : '';
    return `${limit}; its files take ${formatMb(bytes)}, and sessions ${formatMb(liveBytes)}, which may be ${share} of the limit${large}`;
  }

  /** Whether `bytes` may be appended that make the live sessions larger by `growth`. */
  has(priority: WritePriority, bytes: number, growth = 0): boolean {
    const freeing = this.#options.freeingBytes();
    const usage = freeing === 0 ? this.usage : { ...this.usage, bytes: this.usage.bytes - freeing };
    const isLimited = priority === 'new' || priority === 'change';
    return hasFileRoom(usage, priority, bytes) && (!isLimited || excessBytes(usage, priority, growth) === 0);
  }

  /** Like `has`, and remembers a refusal that a user gets. */
  admit(priority: WritePriority, bytes: number, growth = 0): boolean {
    if (this.has(priority, bytes, growth)) return true;
    if (priority !== 'background')
      this.#refused = {
        priority,
        bytes: Math.min(bytes, largeShare * this.#limitBytes),
        growth: Math.min(growth, largeShare * this.#limitBytes),
      };
    return false;
  }

  /** Counts bytes that this process has appended, or has read in another log. The latter may have been measured already. */
  count(bytes: number, isOwn: boolean): void {
    if (isOwn) this.#bytes += bytes;
    this.#allowance -= bytes;
  }

  measure(): void {
    const { files, folder, bytesMax } = this.#options;
    try {
      this.#bytes = this.#measureFiles();
      const { bsize, blocks, bavail } = files.statfsSync(folder);
      // A file system without a size limit reports no blocks.
      const room = blocks > 0 ? Math.floor(fileSystemShare * (this.#bytes + bavail * bsize)) : bytesMax;
      this.#limitBytes = Math.min(bytesMax, room);
    } catch {
      // The last figures stay. The write itself reports what is wrong with the folder.
    }
    this.#allowance = Math.min(unmeasuredBytesMax, this.#limitBytes / 512);
  }

  #measureFiles(): number {
    const { files, folder } = this.#options;
    const namesIn = (path: string) => unlessMissing(() => files.readdirSync(path)) ?? [];
    const sealed = new Map<string, number>();
    let bytes = 0;
    for (const log of namesIn(folder).map((name) => join(folder, name))) {
      const names = namesIn(log)
        .filter((name) => parseSegmentName(name) !== null)
        .sort();
      for (const [at, name] of names.entries()) {
        const path = `${log}/${name}`;
        // The first may have been emptied. The last two may still grow: a segment is listed before its head is complete.
        const isSealed = at > 0 && at < names.length - 2;
        const size = (isSealed ? this.#sealed.get(path) : null) ?? unlessMissing(() => files.statSync(path))?.size ?? 0;
        if (isSealed) sealed.set(path, size);
        bytes += size;
      }
    }
    this.#sealed = sealed;
    return bytes;
  }
}
