import type { Stats } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { walk } from './app-files.ts';
import { type Changes, realOf, statOf } from './changes.ts';
import { readServices, stateFolderOf, userOf } from './installed-services.ts';
import { type Account, asUser, findAccount, tryProgram, tryProgramAs } from './machine.ts';
import { setAccess } from './root-changes.ts';

/* Lets the service's user read and write files, and opens none to other users. */

/** `test` is -r or -w. The kernel decides, so the user's groups and access lists count. */
export const may = (account: Account, test: '-r' | '-w', path: string): boolean =>
  tryProgramAs(account, ['test', test, path]).isOk;

/** The files of these folders are not the app's, and may hold a person's credentials. */
const personalPattern = /^\.(?:git|ssh|limpet)$/;

/** The files and folders below `folder` that the user cannot read. */
export function findClosed(folder: string, account: Account): readonly string[] {
  const closed: string[] = [];
  walk(folder, (path, isFolder) => {
    if (personalPattern.test(basename(path))) return false;
    const stat = statOf(join(folder, path));
    if (stat === undefined || !(isFolder || stat.isFile())) return false;
    const bits =
      stat.uid === account.uid ? stat.mode >> 6 : account.groups.includes(stat.gid) ? stat.mode >> 3 : stat.mode;
    const needed = isFolder ? 0o5 : 0o4;
    if ((bits & needed) !== needed) closed.push(path);
    return true;
  });
  return closed;
}

/** Has the mode that an install has set, for each file that it has closed. It outlives an uninstall, and is part of a backup. Workers read it too. */
export const closedListOf = (state: string): string => join(state, 'closed.json');

/** Whether the group is deleted, or has only the user of an uninstalled service, whose install has given it the files that it closed. */
export function isAbandonedGroup(gid: number): boolean {
  const { isOk, output } = tryProgram(['getent', 'group', String(gid)]);
  if (!isOk) return true;
  const [name = '', , , members] = output.trim().split(':');
  const hasClosedFiles = statOf(closedListOf(stateFolderOf(name))) !== undefined;
  return members === '' && hasClosedFiles && readServices().every((service) => userOf(service) !== name);
}

/** Whether the file's group lets somebody in besides the file's owner and the service. */
const hasOtherReaders = ({ uid, gid, mode }: Stats, former: Account | null): boolean =>
  (mode & 0o070) !== 0 &&
  gid !== 0 &&
  gid !== former?.gid &&
  findAccount(String(uid))?.gid !== gid &&
  !isAbandonedGroup(gid);

/**
 * Gives the file to the user's group, which may only read it. If other people are in that group, the user becomes the owner instead.
 * Returns false if that would lock somebody out, or if root must not change the file. `former` has run the service so far.
 */
export function letRead(path: string, account: Account, former: Account | null, changes: Changes): boolean {
  const choose = (stat: Stats) => {
    if (hasOtherReaders(stat, former)) return null;
    const readable = stat.isDirectory() || (stat.mode & 0o100) !== 0 ? 0o5 : 0o4;
    return account.hasOwnGroup && stat.uid !== account.uid
      ? { gid: account.gid, mode: (stat.mode & ~0o070) | (readable << 3) }
      : { uid: account.uid, mode: stat.mode | (readable << 6) };
  };
  return setAccess(path, choose, changes);
}

/** Makes the user the owner of the path and all below it, or only of what `from` owns. Returns whether that has changed anything. */
export function giveTo(account: Account, path: string, changes: Changes, from?: Account): boolean {
  const choose = (stat: Stats) => {
    const mode = from === undefined ? stat.mode | 0o600 : stat.mode;
    if ((from !== undefined && stat.uid !== from.uid) || (stat.uid === account.uid && stat.mode === mode)) return null;
    return { uid: account.uid, gid: stat.gid === from?.gid ? account.gid : stat.gid, mode };
  };
  const paths = [path];
  if (statOf(path)?.isDirectory()) walk(path, (below) => paths.push(join(path, below)) > 0);
  // The content comes before its folder: in a folder of the user, root gives away nothing of its own.
  return paths.toReversed().filter((one) => setAccess(one, choose, changes)).length > 0;
}

/** SQLite makes its journal beside a database, so a file counts only together with its folder. */
export const canWrite = (account: Account, path: string): boolean =>
  asUser(account, () => {
    const real = realOf(path);
    if (real === null || !may(account, '-w', real)) return false;
    return statOf(real)?.isDirectory() === true || may(account, '-w', dirname(real));
  });
