import { globSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt } from '@limpet/core';
import { closedListOf, isAbandonedGroup } from './access.ts';
import { type Changes, modeOf, readPresent, statOf } from './changes.ts';
import { stateFolderOf } from './installed-services.ts';
import { type Account, accountOf, asUser } from './machine.ts';

/* Tells the files that an install has closed from those that a person has made private, which a push must not replace. */

/** The content of `closed.json`. */
interface ClosedList {
  /** The app's folder. A restore from a backup keeps its path, and `mv` keeps its inode. */
  readonly folder: string;
  readonly inode: string;
  /** The mode that the install has set, by the path in that folder. */
  readonly modes: Readonly<Record<string, number>>;
}

/** Includes the time of creation, because a new folder can get the number of a deleted one. */
function inodeOf(folder: string): string {
  const stat = statOf(folder);
  return `${stat?.ino} ${stat?.birthtimeMs}`;
}

/** The app can write the list, so it is read as the app's user, and only compared with the files. */
const findUnchanged = (account: Account, state: string, folder: string): readonly string[] =>
  asUser(account, () =>
    attempt(() => {
      const list: ClosedList = JSON.parse(readPresent(closedListOf(state)) ?? '{}');
      if (list.folder !== folder && list.inode !== inodeOf(folder)) return [];
      const isUnchanged = (path: string): boolean => modeOf(join(folder, path)) === list.modes[path];
      return Object.keys(list.modes).filter((path) => attempt(() => isUnchanged(path), false));
    }, []),
  );

/** The files that an uninstalled service has closed and given to its group, as before a change of the service's name. */
const findInherited = (folder: string): readonly string[] =>
  globSync(closedListOf(stateFolderOf('*'))).flatMap((list) => {
    const state = statOf(dirname(list));
    if (state === undefined || !isAbandonedGroup(state.gid)) return [];
    const paths = findUnchanged(accountOf(state.uid), dirname(list), folder);
    return paths.filter((path) => statOf(join(folder, path))?.gid === state.gid);
  });

/** The paths in `folder` that are still as an install has closed them. Call it before the install changes any mode. */
export const findClosedByInstall = (account: Account, state: string, folder: string): readonly string[] => [
  ...findUnchanged(account, state, folder),
  ...findInherited(folder),
];

/** Call it as the service's user. */
export function recordClosed(state: string, folder: string, paths: readonly string[], changes: Changes): void {
  const modes = Object.fromEntries(paths.map((path) => [path, modeOf(join(folder, path))]));
  const list: ClosedList = { folder, inode: inodeOf(folder), modes };
  const file = closedListOf(state);
  if (paths.length > 0 || statOf(file) !== undefined) changes.write(file, `${JSON.stringify(list)}\n`);
}
