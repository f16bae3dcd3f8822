import { chmodSync, chownSync, mkdirSync, readdirSync, renameSync, rmdirSync, symlinkSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { findUntrusted } from '@limpet/config';
import type { SnapshotManifest, StoredPath } from '../backup/manifest.ts';
import { isMountPoint, listMountPoints } from '../backup/snapshot-view.ts';
import { isInside, withSqliteParts } from '../files/app-files.ts';
import { draftOf, makeFolderWithMode, realOf, statOf } from '../machine/changes.ts';
import { runProgram, serviceError, tryProgram } from '../machine/machine.ts';
import { atName, resolveSafely, withPinned } from '../machine/root-changes.ts';
import { readServices } from '../records/installed-services.ts';
import { removeTree } from './unpack.ts';

/* Moves unpacked files to their places. It deletes nothing that it finds there. Other users may own the folders on the way, so it works through descriptors. */

type Say = (line: string) => void;

/** A new disk has this folder. */
const listContent = (folder: string): readonly string[] => readdirSync(folder).filter((name) => name !== 'lost+found');

/** Whether something is there that a restore would have to move. */
function isTaken(path: string): boolean {
  if (statOf(path) === undefined) return false;
  const real = resolveSafely(path);
  return real === null || !statOf(real)?.isDirectory() || listContent(real).length > 0;
}

/** The service that works in the path, or below it. */
const findOtherUser = (path: string, name: string): string | undefined =>
  readServices().find((one) => one.name !== name && isInside(realOf(one.folder) ?? '', realOf(path) ?? path))?.name;

/** The paths that a restore has to move aside. Throws LIMPET_SERVICE if it would have to leave out a database, or move a mount. */
export function findConflicts({ paths, service, databases }: SnapshotManifest): readonly string[] {
  return paths
    .filter(({ isOwn }) => isOwn)
    .flatMap(({ path, aliases }) => {
      const other = findOtherUser(path, service.name);
      if (other !== undefined && databases.some((one) => isInside(one.path, path)))
        throw serviceError(
          `${path} has a database of ${service.name}, but the service ${other} uses that folder too. Unpack the snapshot with --to, and copy what you need`,
        );
      if (other !== undefined) return [];
      assertHasNoMount(path);
      return [path, ...aliases].filter(isTaken);
    });
}

/** Such a mount would move aside with the folder. After a reboot, it would be back, and hide the restored files. */
function assertHasNoMount(path: string): void {
  const mount = listMountPoints().find((one) => isInside(dirname(one), realOf(path) ?? path));
  if (mount !== undefined)
    throw serviceError(
      `${mount} is a mount inside ${path}, which a restore replaces. Unmount it first. After the restore, copy the restored files to that disk before you mount it again`,
    );
}

/** Gives the path a name with this ending, if it exists. */
export function moveAside(path: string, ending: string, say: Say): void {
  if (statOf(path) === undefined) return;
  atName(path, (name) => renameSync(name, name + ending));
  say(`moved ${path} to ${path}${ending}`);
}

/** Root does not look into what another user can change. */
const differs = (path: string, unpacked: string): boolean =>
  findUntrusted(path) !== null ||
  !tryProgram(['diff', '--recursive', '--brief', '--no-dereference', path, unpacked]).isOk;

/** What is in the way gets a name with `ending`. */
export function placeFiles({ paths, service }: SnapshotManifest, files: string, ending: string, say: Say): void {
  for (const stored of paths) {
    const { path, isOwn } = stored;
    // It has come with the path around it.
    if (statOf(files + path) === undefined) continue;
    const isKept = isTaken(path) && (!isOwn || findOtherUser(path, service.name) !== undefined);
    if (!isKept) {
      const place = findPlace(path, files);
      (isMountPoint(place) ? fillMountPoint : placePath)(files + path, place, ending, say);
    } else if (differs(path, files + path))
      say(`${path} differs from the snapshot, and stays as it is, because other programs may use it`);
    for (const alias of stored.aliases) placeAlias(stored, inRealFolder(alias, files), ending, say);
  }
}

/** The path in a folder without symlinks. Folders that are missing get the owners and modes that they had. */
function inRealFolder(path: string, files: string): string {
  const above = dirname(path);
  if (statOf(above) === undefined) {
    const [folder, old] = [inRealFolder(above, files), statOf(files + above)];
    atName(folder, (name) => makeFolderWithMode(name, (old?.mode ?? 0o755) & 0o7777));
    withPinned(
      folder,
      (name, now) => old && now.uid === 0 && readdirSync(name).length === 0 && chownSync(name, old.uid, old.gid),
    );
  }
  const real = resolveSafely(above);
  if (real === null) throw serviceError(`another user can change where ${above} leads: make it a real folder`);
  return join(real, basename(path));
}

/** Root may have linked a folder to another disk here. */
function findPlace(path: string, files: string): string {
  const place = inRealFolder(path, files);
  const real = statOf(place)?.uid === 0 ? resolveSafely(place) : null;
  return real !== null && statOf(real)?.isDirectory() ? real : place;
}

/** For another program, which has no descriptor of this process. */
const forOthers = (pinned: string): string => pinned.replace('/self/', `/${process.pid}/`);

function placePath(source: string, place: string, ending: string, say: Say): void {
  if (statOf(place)?.isDirectory() && readdirSync(place).length === 0) atName(place, rmdirSync);
  // A database must not meet the journal of the one before it.
  for (const path of statOf(source)?.isFile() ? withSqliteParts(place) : [place]) moveAside(path, ending, say);
  try {
    atName(place, (name) => renameSync(source, name));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
    copyToOtherDisk(source, place);
  }
}

/** The copy is made in a folder of root's, so its new owner cannot change it halfway. */
function copyToOtherDisk(source: string, place: string): void {
  const draft = draftOf(place);
  atName(draft, (name) => {
    removeTree(forOthers(name));
    mkdirSync(name, 0o700);
  });
  const isCopied = withPinned(draft, (folder, { uid, mode }) => {
    if (uid !== 0 || (mode & 0o077) !== 0) return false;
    runProgram(['cp', '-aT', source, join(forOthers(folder), 'copy')]);
    runProgram(['sync', '--file-system', forOthers(folder)]);
    atName(place, (name) => renameSync(join(folder, 'copy'), name));
    return true;
  });
  if (!isCopied) throw serviceError(`another user has replaced ${draft}`);
  atName(draft, rmdirSync);
  removeTree(source);
}

/** A mount point cannot be renamed. It is root's until cp has finished. */
function fillMountPoint(source: string, place: string, ending: string, say: Say): void {
  const isFilled = withPinned(place, (folder) => {
    chownSync(folder, 0, 0);
    chmodSync(folder, 0o700);
    const content = listContent(folder);
    if (content.length > 0) {
      mkdirSync(join(folder, ending), 0o700);
      for (const name of content) renameSync(join(folder, name), join(folder, ending, name));
      say(`moved the content of ${place} to ${join(place, ending)}`);
    }
    removeTree(join(source, 'lost+found'));
    runProgram(['cp', '-aT', source, `${forOthers(folder)}/.`]);
    runProgram(['sync', '--file-system', forOthers(folder)]);
    return true;
  });
  if (!isFilled) throw serviceError(`another user has replaced ${place}`);
  removeTree(source);
}

function placeAlias({ path, isOwn }: StoredPath, alias: string, ending: string, say: Say): void {
  if (realOf(alias) === realOf(path) || (!isOwn && statOf(alias) !== undefined)) return;
  moveAside(alias, ending, say);
  atName(alias, (name) => symlinkSync(path, name));
}
