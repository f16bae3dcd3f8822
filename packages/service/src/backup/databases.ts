import { accessSync, constants, rmSync, statfsSync, utimesSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { backup, DatabaseSync } from 'node:sqlite';
import { pathToFileURL } from 'node:url';
import { formatBytes } from '@limpet/cli-base/terminal/units';
import { attempt, messageOf } from '@limpet/core';
import { walk, withSqliteParts } from '../files/app-files.ts';
import { isSqlite, isUploadFolder } from '../files/file-kinds.ts';
import { isNextOutput } from '../files/next-output.ts';
import { statOf } from '../machine/changes.ts';
import { isLeftOut, type LeftOut } from './left-out.ts';
import type { StoredDatabase } from './manifest.ts';

/* Finds and copies SQLite databases. Call all of it as the service's user, so that SQLite leaves no file of root's beside them. */

/** How long a writer may keep the copy from beginning. */
const busyMs = 60_000;
/** What a copy leaves free for the sites, which go on writing. */
const spareBytes = 128 * 1024 ** 2;
/** SQLite's smallest page. */
const databaseBytesMin = 512;

interface FoundDatabases {
  readonly databases: readonly string[];
  /** The caches of Next.js, which the search has come across. */
  readonly caches: readonly string[];
}

/** A database that the app cannot write is as good as any other file. So is a file in a folder of uploads, which a visitor has chosen. */
export function findDatabases(roots: readonly string[], leftOut: readonly LeftOut[]): FoundDatabases {
  const [databases, caches]: [string[], string[]] = [[], []];
  const check = (file: string): void => {
    const stat = attempt(() => statOf(file), undefined);
    if (!stat?.isFile() || stat.size < databaseBytesMin || !isSqlite(file)) return;
    if (attempt(() => accessSync(file, constants.W_OK) === undefined, false)) databases.push(file);
  };
  for (const root of roots) {
    check(root);
    walk(root, (below, isFolder) => {
      const path = join(root, below);
      if (isLeftOut(leftOut, path)) return false;
      if (!isFolder) check(path);
      const isCache = isFolder && basename(dirname(path)) === 'cache' && isNextOutput(root, relative(root, path));
      if (isCache) caches.push(path);
      return isFolder && !isCache && !isUploadFolder(path);
    });
  }
  return { databases, caches };
}

/** Copies what has been committed, in one read transaction. Without that, SQLite would begin again at each write of the app. */
async function copyDatabase(path: string, copy: string): Promise<void> {
  // This mode creates no file. A read-only connection could not roll back the journal of a crash, and would leave a -wal behind.
  const source = new DatabaseSync(new URL(`${pathToFileURL(path)}?mode=rw`), { timeout: busyMs });
  try {
    source.exec('BEGIN');
    const readPragma = (name: string): number => Number(source.prepare(`PRAGMA ${name}`).get()?.[name]);
    const bytes = readPragma('page_count') * readPragma('page_size');
    const { bavail, bsize } = statfsSync(dirname(copy));
    if (bavail * bsize < bytes + spareBytes)
      throw new Error(
        `a copy needs ${formatBytes(bytes + spareBytes)}, and the disk has ${formatBytes(bavail * bsize)} free`,
      );
    await backup(source, copy, { rate: 4_096 });
  } finally {
    source.close();
  }
}

interface CopiedDatabases {
  readonly databases: readonly StoredDatabase[];
  readonly problems: readonly string[];
}

/** Each copy in `folder` has its place in the result as its name. */
export async function copyDatabases(paths: readonly string[], folder: string): Promise<CopiedDatabases> {
  const [databases, problems]: [StoredDatabase[], string[]] = [[], []];
  for (const path of paths) {
    const [copy, stat] = [join(folder, String(databases.length)), statOf(path)];
    if (stat === undefined) continue;
    try {
      await copyDatabase(path, copy);
      // A push tells a database of the repository from the app's by its time.
      utimesSync(copy, stat.atime, stat.mtime);
      databases.push({ path, uid: stat.uid, gid: stat.gid, mode: stat.mode & 0o777 });
    } catch (error) {
      for (const part of withSqliteParts(copy)) rmSync(part, { force: true });
      if (statOf(path) !== undefined)
        problems.push(`the database ${path} is stored only as a plain file, which may be damaged: ${messageOf(error)}`);
    }
  }
  return { databases, problems };
}
