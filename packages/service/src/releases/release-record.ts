import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmdirSync, rmSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { allPids, platform, readProcLink } from '@limpet/system';
import { isInside, walk } from '../files/app-files.ts';
import { readPresent, realOf, statOf, writeWhole } from '../machine/changes.ts';
import { isAppDir } from './app-dir.ts';
import { isOwnLink } from './shared-files.ts';

/*
 * Beside `releases/`, two folders have a file for each release. It lists files as `./path`, and its time says when it was written.
 * `made/` has what the push and the build have made. Whatever else is in a release, or has changed since, comes from the app or from a
 * person. `named/` has those of these files of which a push has said that they stay behind.
 *
 * A release has the whole commit. If the app is in a subfolder of it, `app-dir/` has a file with that path. The code of pushes names a
 * release's files relative to the app's folder, as the owner does, so the path of a file outside that folder begins with `../`.
 */

/** The copy of the app's folder. Its name sorts before the dates of the other releases. */
export const firstRelease = '0-installed';

export const folderNames = ['made', 'named', 'handover', 'migrated', 'app-dir'] as const;

export const siteOf = (release: string): string => dirname(dirname(release));

export const besideRelease = (folder: (typeof folderNames)[number], release: string): string =>
  join(siteOf(release), folder, basename(release));

/** Where a release has the app. Empty for its top. `release` may be a link such as `current`. */
export function appDirOf(release: string): string {
  const text = readPresent(besideRelease('app-dir', realOf(release) ?? release)) ?? '';
  return isAppDir(text) ? text : '';
}

export const appFolderOf = (release: string): string => join(release, appDirOf(release));

export function recordAppDir(release: string, appDir: string): void {
  if (appDir === appDirOf(release)) return;
  mkdirSync(dirname(besideRelease('app-dir', release)), { recursive: true });
  writeWhole(besideRelease('app-dir', release), appDir);
}

/** Turns a path of git, which is relative to the top of the release, into one that is relative to the app's folder. */
export const fromAppDir = (appDir: string, path: string): string =>
  appDir === '' ? path : relative(`/${appDir}`, `/${path}`);

/** The same for several paths of a release. */
export function asAppPaths(release: string, paths: readonly string[]): readonly string[] {
  const appDir = appDirOf(release);
  return paths.map((path) => fromAppDir(appDir, path));
}

export const isOutsideApp = (path: string): boolean => isInside(path, '..');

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

export const listAppPaths = (release: string): readonly string[] => asAppPaths(release, listFiles(release));

/** A line cannot hold a line break. No path has two slashes in a row. */
const lineOf = (path: string): string => `./${path.replaceAll('\n', '//n')}\n`;

function writeRecord(file: string, paths: readonly string[]): void {
  mkdirSync(dirname(file), { recursive: true });
  writeWhole(file, paths.map(lineOf).join(''));
}

export const recordMade = (release: string, files = listFiles(release)): void =>
  writeRecord(besideRelease('made', release), files);

export function recordNamed(release: string, paths: readonly string[]): void {
  const before = readRecord('named', release);
  const all = [...[...(before?.files ?? [])].filter((path) => before?.isUnchanged(path)), ...paths];
  const appDir = appDirOf(release);
  writeRecord(
    besideRelease('named', release),
    all.map((path) => join(appDir, path)),
  );
}

/** For `copy`, which has the files of the app's folder of `release`. */
export function copyRecords(release: string, copy: string): void {
  const appDir = appDirOf(copy);
  for (const folder of ['made', 'named'] as const) {
    const record = readRecord(folder, release);
    if (record === null) continue;
    const paths = [...record.files].filter((path) => !isOutsideApp(path) && record.isUnchanged(path));
    writeRecord(
      besideRelease(folder, copy),
      paths.map((path) => join(appDir, path)),
    );
  }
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
  const files = new Set(
    asAppPaths(
      release,
      lines.map((line) => line.slice(2).replaceAll('//n', '\n')),
    ),
  );
  const appFolder = appFolderOf(release);
  const isUnchanged = (path: string): boolean => {
    const stat = files.has(path) ? statOf(join(appFolder, path)) : undefined;
    // A commit's time may lie in the future, and chown changes only the ctime.
    return stat !== undefined && Math.min(stat.mtimeMs, stat.ctimeMs) <= writtenMs;
  };
  return { files, isUnchanged };
}

export const isLinkToShared = (release: string, path: string): boolean =>
  isOwnLink(siteOf(release), join(appFolderOf(release), path));

/** Deletes what the push and the build have made, and moves the rest to `left/`. Returns that folder with its files, or null. */
export function pruneRelease(release: string): { readonly folder: string; readonly files: readonly string[] } | null {
  const record = readRecord('made', release);
  const appDir = appDirOf(release);
  const isMade = (path: string): boolean =>
    (record?.isUnchanged(fromAppDir(appDir, path)) ?? isInside(path, 'node_modules')) ||
    isOwnLink(siteOf(release), join(release, path));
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
