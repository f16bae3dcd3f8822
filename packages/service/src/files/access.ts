import type { Stats } from 'node:fs';
import { dirname, join } from 'node:path';
import { type Acl, aclOfMode, parseAcl } from '../machine/acl.ts';
import { type Changes, modeOf, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, tryProgram, tryProgramAs } from '../machine/machine.ts';
import { setAccess } from '../machine/root-changes.ts';
import { walk } from './app-files.ts';

/* Says who may use a file, and gives files to the service's user. */

/** `test` is -r or -w. The kernel decides, so the user's groups and access lists count. */
export const may = (account: Account, test: '-r' | '-w', path: string): boolean =>
  tryProgramAs(account, ['test', test, path]).isOk;

/** The path has no links. Limpet sets no ACL on a machine that lacks getfacl. */
export function readAcl(path: string): Acl {
  const { isOk, output } = tryProgram(['getfacl', '--numeric', '--access', '--', path]);
  return isOk ? parseAcl(output) : aclOfMode(modeOf(path));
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
