import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { writeLog } from '@limpet/system';

/** The errors of a disk that is full or cannot be written. */
const fullCodes: ReadonlySet<unknown> = new Set(['ENOSPC', 'EDQUOT', 'EFBIG', 'EIO', 'EROFS']);

type FsWriteCallback = (error: NodeJS.ErrnoException | null, written?: number, data?: unknown) => void;

/**
 * Keeps a full disk from crashing the app, by dropping output that does not fit. Limpet redirects a node's output to a file, and neither
 * callers of `process.stdout.write` nor loggers that write to descriptor 1, such as pino, expect an error there.
 */
export function tolerateFullDisk(): void {
  for (const stream of [process.stdout, process.stderr]) {
    // Only files need this: pipes and terminals report errors as events.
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
      const reported: FsWriteCallback = (error, written, same) =>
        isLost(fd, error) ? callback(null, sizeOf(data, rest), data) : callback(error, written, same);
      Reflect.apply(write, fs, [fd, data, ...rest, typeof callback === 'function' ? reported : callback]);
    },
  };
  // `util.promisify` takes the shape of its result from a property of `write`.
  Object.defineProperties(followed.write, Object.getOwnPropertyDescriptors(write));
  Object.assign(fs, followed);
  syncBuiltinESMExports();
}

/** The number of bytes that the call asked to write. */
function sizeOf(data: string | NodeJS.ArrayBufferView, [offset, length]: readonly unknown[]): number {
  if (typeof data === 'string') return Buffer.byteLength(data);
  const start = typeof offset === 'number' ? offset : 0;
  return typeof length === 'number' ? length : data.byteLength - start;
}
