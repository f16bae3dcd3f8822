import { globSync, lstatSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt } from '@limpet/core';
import { closedListOf, isAbandonedGroup } from './access.ts';
import { isInside } from './app-files.ts';
import { type Changes, modeOf, readPresent, statOf } from './changes.ts';
import { stateFolderOf } from './installed-services.ts';
import { type Account, accountOf, asUser } from './machine.ts';

/* Tells the files that an install has closed from those that a person has made private, which a push must not replace. */

/** The content of `closed.json`. The keys are paths in the app's folder. */
interface ClosedList {
  /** The mode that an install has set. Workers read this to notice that they are locked out. */
  readonly modes: Readonly<Record<string, number>>;
  /** Identifies the app's folder after a file was edited, and after `mv`. */
  readonly inode: string;
  /** The time of each certain file's last change, which identifies it after `cp -a` or a restore from a backup. */
  readonly seconds: Readonly<Record<string, number>>;
}

/** A file that has the recorded mode. If it is not certain, it is an edited copy of the recorded file, or a person has closed it alike. */
export interface ClosedFile {
  readonly path: string;
  readonly isCertain: boolean;
}

/** Includes the time of creation, because a new folder can get the number of a deleted one. */
function inodeOf(folder: string): string {
  const { ino, birthtimeMs } = lstatSync(folder);
  return `${ino} ${birthtimeMs}`;
}

/** tar keeps only whole seconds. */
const secondsOf = (path: string): number => Math.floor((statOf(path)?.mtimeMs ?? 0) / 1_000);

/** The app can write the list, so it is read as the app's user, and only compared with the files. */
const findListed = (account: Account, state: string, folder: string): readonly ClosedFile[] =>
  asUser(account, () =>
    attempt(() => {
      const { modes, inode, seconds }: ClosedList = JSON.parse(readPresent(closedListOf(state)) ?? '{}');
      const isSameFolder = inode === inodeOf(folder);
      // An edit in place keeps the group that lets the app read the file. A checkout does not.
      const isEdited = (file: string): boolean => isSameFolder && account.groups.includes(lstatSync(file).gid);
      const isSameFile = (path: string, file: string): boolean => seconds[path] === secondsOf(file) || isEdited(file);
      return Object.keys(modes)
        .filter((path) => isInside(join(folder, path), folder))
        .filter((path) => attempt(() => modeOf(join(folder, path)) === modes[path], false))
        .map((path) => ({ path, isCertain: path in seconds && isSameFile(path, join(folder, path)) }));
    }, []),
  );

/**
 * The files that an install of this service has closed, or that of an uninstalled service, as before a change of the name. Call it before
 * the install changes any mode.
 */
export function findClosedByInstall(account: Account, state: string, folder: string): readonly ClosedFile[] {
  const inherited = globSync(closedListOf(stateFolderOf('*'))).flatMap((list) => {
    const owner = statOf(dirname(list));
    if (owner === undefined || !isAbandonedGroup(owner.gid)) return [];
    const files = findListed(accountOf(owner.uid), dirname(list), folder);
    return files.filter(({ path }) => statOf(join(folder, path))?.gid === owner.gid);
  });
  return [...findListed(account, state, folder), ...inherited];
}

/** Call it as the service's user. */
export function recordClosed(state: string, folder: string, files: readonly ClosedFile[], changes: Changes): void {
  if (files.length === 0 && statOf(closedListOf(state)) === undefined) return;
  const describe = (some: readonly ClosedFile[], read: (path: string) => number): Record<string, number> =>
    Object.fromEntries(some.map(({ path }) => [path, read(join(folder, path))]));
  const certain = files.filter(({ isCertain }) => isCertain);
  const list: ClosedList = {
    modes: describe(files, modeOf),
    inode: inodeOf(folder),
    seconds: describe(certain, secondsOf),
  };
  changes.write(closedListOf(state), `${JSON.stringify(list)}\n`);
}
