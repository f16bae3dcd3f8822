import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { writeLog } from '@limpet/transport';

/** What the disk of an output file says when it takes nothing. */
const fullCodes: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG', 'EIO', 'EROFS']);

type FsWriteCallback = (error: NodeJS.ErrnoException | null, written?: number, data?: unknown) => void;

/**
 * Keeps a full disk from ending the app. The output of a node is a file, which the app has not chosen: neither `process.stdout.write`
 * nor a logger that writes to descriptor 1 itself, as pino does, expects an error there. What has no room is lost.
 */
export function tolerateFullDisk(): void {
  for (const stream of [process.stdout, process.stderr]) {
    // Of a file: pipes and terminals tell their errors as events.
    if (stream.isTTY || Reflect.get(stream, '_type') !== 'fs') continue;
    stream._write = (chunk: Uint8Array, _encoding, done) => {
      writeLog(stream.fd, chunk);
      done();
    };
  }
  const { write, writeSync } = fs;
  const isLost = (fd: unknown, error: unknown): boolean =>
    (fd === 1 || fd === 2) && fullCodes.has((error as NodeJS.ErrnoException | null)?.code);
  const followed = {
    writeSync(fd: number, data: string | NodeJS.ArrayBufferView, ...rest: unknown[]): number {
      try {
        return Reflect.apply(writeSync, fs, [fd, data, ...rest]);
      } catch (error) {
        if (isLost(fd, error)) return sizeOf(data, rest);
        throw error;
      }
    },
    write(fd: number, data: string | NodeJS.ArrayBufferView, ...rest: unknown[]): void {
      const callback = rest.pop() as FsWriteCallback;
      const told: FsWriteCallback = (error, written, same) =>
        isLost(fd, error) ? callback(null, sizeOf(data, rest), data) : callback(error, written, same);
      Reflect.apply(write, fs, [fd, data, ...rest, typeof callback === 'function' ? told : callback]);
    },
  };
  // `util.promisify` reads from a property of `write` what its promise gives.
  Object.defineProperties(followed.write, Object.getOwnPropertyDescriptors(write));
  Object.assign(fs, followed);
  syncBuiltinESMExports();
}

/** Bytes that a write was to write: all, or `length` from `offset` on. */
function sizeOf(data: string | NodeJS.ArrayBufferView, [offset, length]: readonly unknown[]): number {
  if (typeof data === 'string') return Buffer.byteLength(data);
  const start = typeof offset === 'number' ? offset : 0;
  return typeof length === 'number' ? length : data.byteLength - start;
}
