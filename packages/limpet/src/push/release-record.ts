import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmdirSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isInside, walk } from '../service/app-files.ts';
import { statOf } from '../service/changes.ts';

/*
 * Beside `releases/`, `made/` has a file for each release. It lists what the push and the build have made, as `./path`, and its time says
 * when they were done. Whatever else is in a release, or has changed since, comes from the app or from a person.
 */

/** The copy of the app's folder. Its name sorts before the dates of the other releases. */
export const firstRelease = '0-installed';

const siteOf = (release: string): string => dirname(dirname(release));

export const madeFileOf = (release: string): string => join(siteOf(release), 'made', basename(release));

/** All paths below `root` that are not folders, without those in folders that `skips`. */
export function listFiles(root: string, skips: (folder: string) => boolean = () => false): readonly string[] {
  const files: string[] = [];
  walk(root, (path, isFolder) => (isFolder ? !skips(path) : files.push(path) < 0));
  return files;
}

export function recordMade(release: string): void {
  const lines = listFiles(release)
    .filter((path) => !path.includes('\n'))
    .map((path) => `./${path}\n`);
  mkdirSync(dirname(madeFileOf(release)), { recursive: true });
  writeFileSync(madeFileOf(release), lines.join(''));
}

export interface ReleaseRecord {
  readonly files: ReadonlySet<string>;
  /** Whether the path is as it was made. */
  isUnchanged(path: string): boolean;
}

/** Null for a release that 0.2.0 has made, and for a first release of 0.3.0. */
export function readRecord(release: string): ReleaseRecord | null {
  const made = statOf(madeFileOf(release));
  if (made === undefined) return null;
  const files = new Set(
    readFileSync(madeFileOf(release), 'utf8')
      .split('\n')
      .map((line) => line.slice(2)),
  );
  const isUnchanged = (path: string): boolean => {
    const stat = files.has(path) ? statOf(join(release, path)) : undefined;
    // A commit's time may lie in the future, and chown changes only the ctime.
    return stat !== undefined && Math.min(stat.mtimeMs, stat.ctimeMs) <= made.mtimeMs;
  };
  return { files, isUnchanged };
}

export function isLinkToShared(release: string, path: string): boolean {
  const file = join(release, path);
  return statOf(file)?.isSymbolicLink() === true && isInside(readlinkSync(file), join(siteOf(release), 'shared'));
}

/** Deletes what the push and the build have made, and moves the rest to `left/`. Returns that folder with its files, or null. */
export function pruneRelease(release: string): { readonly folder: string; readonly files: readonly string[] } | null {
  const record = readRecord(release);
  const isMade = (path: string): boolean =>
    isLinkToShared(release, path) || (record?.isUnchanged(path) ?? isInside(path, 'node_modules'));
  const folders = [''];
  walk(release, (path, isFolder) => {
    if (isFolder) folders.push(path);
    else if (isMade(path)) rmSync(join(release, path));
    return true;
  });
  for (const folder of folders.toReversed()) {
    try {
      rmdirSync(join(release, folder));
    } catch {
      // It has files that stay.
    }
  }
  rmSync(madeFileOf(release), { force: true });
  if (!existsSync(release)) return null;
  const folder = join(siteOf(release), 'left', basename(release));
  mkdirSync(dirname(folder), { recursive: true });
  renameSync(release, folder);
  return { folder, files: listFiles(folder) };
}

/** Whether a process works in the release, such as the supervisor or a version that is kept. Without /proc, that cannot be excluded. */
export function isInUse(release: string): boolean {
  if (!existsSync('/proc/self')) return true;
  return readdirSync('/proc').some((pid) => {
    try {
      return /^\d+$/.test(pid) && isInside(readlinkSync(`/proc/${pid}/cwd`), release);
    } catch {
      return false;
    }
  });
}
