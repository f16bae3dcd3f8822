import { appendFileSync, linkSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { attempt } from '@limpet/core';
import { replaceFile, syncFolder } from '../base/files.ts';

const blockBytes = 4_096;

/** There are two, because one of them may be the file itself. */
const sparesOf = (path: string): readonly string[] => [`${path}.spare1`, `${path}.spare2`];
const statOf = (path: string) => statSync(path, { throwIfNoEntry: false, bigint: true });
const sizeOf = (path: string): number => Number(statOf(path)?.size ?? 0);

/**
 * Replaces a JSON file as `replaceFile` does, even on a full disk. For that it keeps spare files of `reservedBytes`. Throws if they do not
 * help either, as on a file system that needs new room to overwrite a file.
 */
export function replaceReservedFile(path: string, json: string, durable: boolean, reservedBytes: number): void {
  try {
    replaceFile(path, json, durable);
  } catch (error) {
    try {
      replaceWithSpare(path, json);
    } catch {
      throw error;
    }
  }
  for (const spare of sparesOf(path)) attempt(() => reserve(spare, reservedBytes), undefined);
}

/** JSON may end with blanks. */
function reserve(spare: string, bytes: number): void {
  const missing = Math.ceil(bytes / blockBytes) * blockBytes - sizeOf(spare);
  if (missing > 0) appendFileSync(spare, Buffer.alloc(missing, ' '), { mode: 0o600 });
}

/** Overwrites a spare file, and makes `path` a hard link to it. This frees no reserved room, which another process would take. */
function replaceWithSpare(path: string, json: string): void {
  const inUse = statOf(path)?.ino;
  const [spare = ''] = sparesOf(path).filter((one) => statOf(one)?.ino !== inUse);
  const padding = ' '.repeat(Math.max(0, sizeOf(spare) - Buffer.byteLength(json)));
  // Always flushed, or a power failure could bring back what the spare had before.
  writeFileSync(spare, json + padding, { flag: 'r+', flush: true });
  const link = `${path}.link`;
  rmSync(link, { force: true });
  linkSync(spare, link);
  renameSync(link, path);
  syncFolder(dirname(path));
}
