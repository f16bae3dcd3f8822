import * as fs from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { crc32 } from 'node:zlib';
import type { ViewNumber } from '@limpet/core';
import { openDescriptor } from '@limpet/system';

/** The part of `node:fs` that the session log uses. The simulator has an implementation in memory. */
export interface LogFiles {
  openSync(path: string, flags: 'r' | 'r+' | 'w+', mode?: number): number;
  readSync(file: number, buffer: Uint8Array, offset: number, length: number, position: number): number;
  writeSync(file: number, buffer: Uint8Array, offset: number, length: number, position: number): number;
  ftruncateSync(file: number, length: number): void;
  fstatSync(file: number): { readonly size: number; readonly nlink: number };
  truncateSync(path: string, length: number): void;
  statSync(path: string): { readonly size: number; readonly nlink: number };
  closeSync(file: number): void;
  close(file: number, done: () => void): void;
  mkdirSync(path: string, options: { readonly recursive: true; readonly mode: number }): unknown;
  readdirSync(path: string): string[];
  unlinkSync(path: string): void;
  renameSync(from: string, to: string): void;
  rm(path: string, options: { readonly recursive: true; readonly force: true }, done: () => void): void;
  statfsSync(path: string): { readonly bsize: number; readonly blocks: number; readonly bavail: number };
}

/** A copy made before the app runs: tracers and mocks that patch `node:fs` do not reach the log. */
export const nodeFiles: LogFiles = { ...fs };

/** Null when the path does not exist. Any other error is thrown: out of file descriptors, a log must not pass for empty. */
export function unlessMissing<Value>(act: () => Value): Value | null {
  try {
    return act();
  } catch (error) {
    if (isMissing(error)) return null;
    throw error;
  }
}

/** Syncs a file or folder to disk, on the thread pool. A path that was deleted meanwhile is ignored. */
export async function syncPath(path: string): Promise<void> {
  try {
    // Under Yarn's Plug'n'Play, a FileHandle has no `sync`.
    const fd = await promisify(fs.open)(path, 'r');
    await promisify(fs.fsync)(fd).finally(() => promisify(fs.close)(fd));
  } catch (error) {
    if (!isMissing(error)) throw error;
  }
}

/** Like `syncPath`, but blocks the event loop. */
export function syncPathNow(path: string): void {
  using file = unlessMissing(() => openDescriptor(path, 'r'));
  if (file !== null) fs.fsyncSync(file.fd);
}

const isMissing = (error: unknown): boolean => ['ENOENT', 'ENOTDIR'].includes(Object(error).code);

/**
 * What a worker publishes beside its log. The file is overwritten in place, so compaction cannot remove it, and a view can be released
 * on a full disk. It holds for the records written before it: a reader reads it first, and then the log to its end.
 */
export interface LogState {
  /** The newest view that the worker has entered. It commits no session that this view gives to another. */
  readonly released: ViewNumber;
  /** The newest view in which all its sessions were in its own log. */
  readonly takenOver: ViewNumber;
  /** Segments below this number have nothing live in them. */
  readonly firstSegment: number;
}

const noView: ViewNumber = { term: 0, number: 0 };
export const initialState: LogState = { released: noView, takenOver: noView, firstSegment: 1 };
export const stateName = 'state';

const sumAt = 40;
const bytes = Buffer.alloc(sumAt + 4);

/** The result is valid until the next call in this file. */
export function formatState({ released, takenOver, firstSegment }: LogState): Buffer {
  const numbers = [released.term, released.number, takenOver.term, takenOver.number, firstSegment];
  for (const [at, number] of numbers.entries()) bytes.writeDoubleLE(number, 8 * at);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, sumAt)), sumAt);
  return bytes;
}

/** Null when the log has no state, or when it is being written. */
export function readState(files: LogFiles, folder: string): LogState | null {
  const file = unlessMissing(() => files.openSync(join(folder, stateName), 'r'));
  if (file === null) return null;
  try {
    return readOpenState(files, file);
  } finally {
    files.closeSync(file);
  }
}

/** Null while it is being written. */
export function readOpenState(files: LogFiles, file: number): LogState | null {
  if (files.readSync(file, bytes, 0, bytes.length, 0) < bytes.length) return null;
  if (bytes.readUInt32LE(sumAt) !== crc32(bytes.subarray(0, sumAt))) return null;
  const viewAt = (at: number) => ({ term: bytes.readDoubleLE(at), number: bytes.readDoubleLE(at + 8) });
  return { released: viewAt(0), takenOver: viewAt(16), firstSegment: bytes.readDoubleLE(32) };
}
