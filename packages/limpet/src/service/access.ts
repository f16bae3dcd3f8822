import { existsSync, realpathSync, type Stats } from 'node:fs';
import { basename, join } from 'node:path';
import { walk } from './app-files.ts';
import { type Changes, statOf } from './changes.ts';
import { type Account, findAccount, tryProgramAs } from './machine.ts';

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

/** Whether the file's group lets somebody in besides the file's owner and the service. */
const hasOtherReaders = ({ uid, gid, mode }: Stats, former: Account | null): boolean =>
  (mode & 0o070) !== 0 && gid !== 0 && gid !== former?.gid && findAccount(String(uid))?.gid !== gid;

/**
 * Gives the file to the user's group, which may only read it. If other people are in that group, the user becomes the owner instead.
 * Returns false if that would lock somebody out. `former` is the user as whom the service has run so far.
 */
export function letRead(path: string, account: Account, former: Account | null, changes: Changes): boolean {
  const stat = statOf(path);
  if (stat === undefined || hasOtherReaders(stat, former)) return false;
  const readable = stat.isDirectory() || (stat.mode & 0o100) !== 0 ? 0o5 : 0o4;
  if (account.hasOwnGroup) changes.setAccess(path, { gid: account.gid, mode: (stat.mode & ~0o070) | (readable << 3) });
  else changes.setAccess(path, { uid: account.uid, mode: stat.mode | (readable << 6) });
  return true;
}

/** Makes the user the owner of the path and all below it, or only of what `from` owns. Returns whether that has changed anything. */
export function giveTo(account: Account, path: string, changes: Changes, from?: Account): boolean {
  let hasChanged = false;
  const give = (one: string): boolean => {
    const stat = statOf(one);
    if (stat === undefined || (from !== undefined && stat.uid !== from.uid)) return true;
    const mode = from === undefined ? stat.mode | 0o600 : stat.mode;
    if (stat.uid === account.uid && (stat.mode & 0o600) === (mode & 0o600)) return true;
    changes.setAccess(one, { uid: account.uid, gid: stat.gid === from?.gid ? account.gid : stat.gid, mode });
    hasChanged = true;
    return true;
  };
  give(path);
  if (statOf(path)?.isDirectory()) walk(path, (below) => give(join(path, below)));
  return hasChanged;
}

/** SQLite makes its journal beside a database, so a file counts only together with its folder. */
export function canWrite(account: Account, path: string): boolean {
  if (!existsSync(path)) return false;
  const real = realpathSync(path);
  return may(account, '-w', real) && (statOf(real)?.isDirectory() === true || may(account, '-w', join(real, '..')));
}
