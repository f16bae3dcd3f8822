import { fsync, fsyncSync, readdirSync, readFileSync, renameSync, statfsSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { attempt, messageOf } from '@limpet/core';
import { openDescriptor } from '@limpet/system';

/**
 * Replaces a file so that a reader, or a crash in the middle, meets the old content or the new, never a part.
 * `durable`: it is on disk, folder entry included, when this returns.
 */
export function replaceFile(path: string, text: string, durable: boolean): void {
  writeDraft(path, text, durable);
  renameSync(draftOf(path), path);
  if (durable) syncFolder(dirname(path));
}

/** The name of a file's next content until it replaces the file. */
export const draftOf = (path: string): string => `${path}.new`;

export function writeDraft(path: string, text: string, durable: boolean): void {
  using draft = openDescriptor(draftOf(path), 'w', 0o600);
  writeFileSync(draft.fd, text);
  if (durable) fsyncSync(draft.fd);
}

/** Syncs a folder and everything in it. */
export async function syncTree(path: string): Promise<void> {
  for (const name of [...readdirSync(path, { recursive: true, encoding: 'utf8' }), '.']) {
    // Under Yarn's Plug'n'Play, a FileHandle has no `sync`.
    using file = openDescriptor(join(path, name), 'r');
    await promisify(fsync)(file.fd);
  }
}

/** Sorted; none when the folder cannot be read. */
export const namesIn = (folder: string): readonly string[] => attempt(() => readdirSync(folder).sort(), []);

/** Empty when the file cannot be read. */
export const readText = (path: string): string => attempt(() => readFileSync(path, 'utf8'), '');

/** Total size of a folder. Its growth shows that a save of sessions, which may take any time, is making progress. */
export function bytesIn(folder: string): number {
  const names = attempt(() => readdirSync(folder, { recursive: true, encoding: 'utf8' }), []);
  // A draft may have been renamed since the folder was listed.
  return names.reduce((sum, name) => sum + attempt(() => statSync(join(folder, name)).size, 0), 0);
}

/** Syncs the entries of a folder. */
export function syncFolder(path: string): void {
  using folder = openDescriptor(path, 'r');
  fsyncSync(folder.fd);
}

/** The parsed content of a JSON file, null when it is missing or not JSON. */
export const readJson = (path: string): unknown => attempt(() => JSON.parse(readText(path)), null);

/** Replaces a JSON file without which the cluster can go on. If that fails, `warn` gets `failure` with the reason. */
export function saveJson(path: string, content: unknown, failure: string, warn: (message: string) => void): void {
  try {
    replaceFile(path, `${JSON.stringify(content)}\n`, false);
  } catch (error) {
    warn(`${failure}: ${messageOf(error)}`);
  }
}

/** Whether `path` exists and is another folder than `folder`, not only another name for it. */
export function isOtherFolder(path: string, folder: string): boolean {
  try {
    const [one, other] = [statSync(path, { bigint: true }), statSync(folder, { bigint: true })];
    return one.dev !== other.dev || one.ino !== other.ino;
  } catch {
    return false;
  }
}

/** What can still be written to the file system of `path`; infinite if that is unknown or has no limit. */
export function freeBytesAt(path: string): number {
  const stats = attempt(() => statfsSync(path), null);
  return stats !== null && stats.blocks > 0 ? stats.bavail * stats.bsize : Number.POSITIVE_INFINITY;
}

/** Why a folder on a file system with this lack cannot be the run directory. */
export const describeDrive = (lack: string): string =>
  `its file system ${lack}, like a Windows drive in WSL, where the project belongs in your Linux home folder (~)`;
