import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, rmSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { allPids, platform, readProcLink } from '@limpet/system';
import { isInside, walk } from '../app-files.ts';
import { statOf, writeWhole } from '../changes.ts';
import { isOwnLink } from '../shared-files.ts';

/*
 * Beside `releases/`, two folders have a file for each release. It lists files as `./path`, and its time says when it was written.
 * `made/` has what the push and the build have made. Whatever else is in a release, or has changed since, comes from the app or from a
 * person. `named/` has those of these files of which a push has said that they stay behind.
 */

/** The copy of the app's folder. Its name sorts before the dates of the other releases. */
export const firstRelease = '0-installed';

const folderNames = ['made', 'named', 'handover', 'migrated'] as const;

export const siteOf = (release: string): string => dirname(dirname(release));

export const besideRelease = (folder: (typeof folderNames)[number], release: string): string =>
  join(siteOf(release), folder, basename(release));

/** Deletes what Limpet keeps beside the release. */
export function forgetRelease(release: string): void {
  for (const folder of folderNames) rmSync(besideRelease(folder, release), { force: true });
}

/** Has what a push needs to finish or take back its work. It exists from the first step of a push to the last. */
export const pendingFolderOf = (site: string): string => join(site, 'pending');

/** Undefined for the copy of the app's folder. */
export const commitOf = (release: string): string | undefined =>
  /^\d{8}-\d{6}-([0-9a-f]+)$/.exec(basename(release))?.[1];

/** The oldest first. */
export function listReleases(site: string): readonly string[] {
  const root = join(site, 'releases');
  const entries = statOf(root)?.isDirectory() ? readdirSync(root, { withFileTypes: true }) : [];
  return entries
    .filter((entry) => entry.isDirectory())
    .map(({ name }) => join(root, name))
    .sort();
}

/** All paths below `root` that are not folders. */
export function listFiles(root: string): readonly string[] {
  const files: string[] = [];
  walk(root, (path, isFolder) => isFolder || files.push(path) < 0);
  return files;
}

/** A line cannot hold a line break. No path has two slashes in a row. */
const lineOf = (path: string): string => `./${path.replaceAll('\n', '//n')}\n`;

function writeRecord(file: string, paths: readonly string[]): void {
  mkdirSync(dirname(file), { recursive: true });
  writeWhole(file, paths.map(lineOf).join(''));
}

export const recordMade = (release: string): void => writeRecord(besideRelease('made', release), listFiles(release));

export function recordNamed(release: string, paths: readonly string[]): void {
  const before = readRecord('named', release);
  writeRecord(besideRelease('named', release), [
    ...[...(before?.files ?? [])].filter((path) => before?.isUnchanged(path)),
    ...paths,
  ]);
}

export interface ReleaseRecord {
  readonly files: ReadonlySet<string>;
  /** Whether the path is listed, and has not changed since. */
  isUnchanged(path: string): boolean;
}

/** Null if there is none. A release that 0.2.0 has made, and a first release of 0.3.0, have none in `made/`. */
export function readRecord(folder: 'made' | 'named', release: string): ReleaseRecord | null {
  const file = besideRelease(folder, release);
  const writtenMs = statOf(file)?.mtimeMs;
  if (writtenMs === undefined) return null;
  const lines = readFileSync(file, 'utf8').split('\n').slice(0, -1);
  const files = new Set(lines.map((line) => line.slice(2).replaceAll('//n', '\n')));
  const isUnchanged = (path: string): boolean => {
    const stat = files.has(path) ? statOf(join(release, path)) : undefined;
    // A commit's time may lie in the future, and chown changes only the ctime.
    return stat !== undefined && Math.min(stat.mtimeMs, stat.ctimeMs) <= writtenMs;
  };
  return { files, isUnchanged };
}

export const isLinkToShared = (release: string, path: string): boolean =>
  isOwnLink(siteOf(release), join(release, path), path);

/** Deletes what the push and the build have made, and moves the rest to `left/`. Returns that folder with its files, or null. */
export function pruneRelease(release: string): { readonly folder: string; readonly files: readonly string[] } | null {
  const record = readRecord('made', release);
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
  const folder = join(siteOf(release), 'left', basename(release));
  const hasRest = existsSync(release);
  if (hasRest) {
    mkdirSync(dirname(folder), { recursive: true });
    renameSync(release, folder);
  }
  // Without its records, the rest of a release would look like data.
  forgetRelease(release);
  return hasRest ? { folder, files: listFiles(folder) } : null;
}

/** Whether a process works in the release, such as the supervisor or a version that is kept. Without /proc, that cannot be excluded. */
export const isInUse = (release: string): boolean =>
  !platform.hasProc || allPids().some((pid) => isInside(readProcLink(pid, 'cwd'), release));
