import { type Stats, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { findUntrusted } from '@limpet/config';
import { giveTo, may } from '../files/access.ts';
import { isInside, listed, type NamedFiles, outermost, walk } from '../files/app-files.ts';
import { type Acl, aclOfMode, enter, read, rightsOf, withEntry, withoutEntry } from '../machine/acl.ts';
import { type Changes, realOf, statOf } from '../machine/changes.ts';
import { type Account, accountOf } from '../machine/machine.ts';
import { editAcls, resolveSafely, setAccess } from '../machine/root-changes.ts';
import { findInnerServices, findTopFolder } from './sites-apart.ts';

/* Lets the service's user read private files through an ACL entry, which `sed -i` keeps, and which leaves the file's group alone. */

/** The files of these folders are not the app's, and may hold a person's credentials. */
const personalPattern = /^\.(?:git|ssh|limpet)$/;

const neededFor = (path: string): number => {
  const stat = statOf(path);
  return stat?.isDirectory() || ((stat?.mode ?? 0) & 0o100) !== 0 ? read | enter : read;
};

/** The files and folders that their mode keeps from the user, from the top of the app's checkout on. */
function findClosed(folder: string, account: Account): readonly string[] {
  const [top, inner] = [findTopFolder(folder), findInnerServices(folder)];
  // A person's home folder has more than the app.
  const isHome = realOf(accountOf(statSync(top).uid).home) === top && !may(account, '-r', top);
  const paths = isHome ? [] : foldersFrom(folder).filter((one) => isInside(one, top));
  if (!isHome)
    walk(folder, (below) => {
      const path = join(folder, below);
      return !personalPattern.test(basename(path)) && !inner.includes(path) && paths.push(path) > 0;
    });
  return paths.filter((path) => {
    const stat = statOf(path);
    if (!stat?.isDirectory() && !stat?.isFile()) return false;
    const needed = stat.isDirectory() ? read | enter : read;
    return (rightsOf(aclOfMode(stat.mode), stat, account) & needed) !== needed;
  });
}

export interface OpenedFiles {
  /** Whether the user can read something that it could not read before. */
  readonly isChanged: boolean;
  /** The absolute paths that the user still cannot read. */
  readonly closed: readonly string[];
}

/** Opens what the app's folder has, and the files that Limpet's flags name. `folder` has no links. `former` has run the service so far. */
export function openForReading(
  folder: string,
  named: NamedFiles,
  [account, former]: readonly [Account, Account | null],
  changes: Changes,
): OpenedFiles {
  if (account.uid === 0) return { isChanged: false, closed: [] };
  const secret = openSecretFile(named, account, changes);
  const outside = named.outside.filter((path) => statOf(path)?.isFile() && !may(account, '-r', path));
  const paths = [...findClosed(folder, account), ...outside.map((path) => resolveSafely(path) ?? path)].filter(
    (path) => path !== secret,
  );
  const settings = named.inside.map((path) => join(folder, path));
  const isServed = (path: string): boolean =>
    !settings.includes(path) && named.served.some((one) => isInside(dirname(path), join(folder, one)));
  const [withheld, readable] = [new Set<string>(), new Set<string>()];
  const edit = (given: Acl, path: string, stat: Stats): Acl => {
    const acl = former === null ? given : withoutEntry(given, former);
    // Whatever the service can read there, every visitor can.
    if (isServed(path) && ((acl.get('group:') ?? 0) & read) === 0) {
      withheld.add(path);
      return withoutEntry(acl, account);
    }
    const opened = withEntry(acl, stat, account, neededFor(path));
    if (rightsOf(opened, stat, account) === rightsOf(acl, stat, account)) readable.add(path);
    return opened;
  };
  // An earlier install may have given a file the former user's group. After a restore, that number may be anybody's group.
  const regroup = ({ uid, gid }: Stats) =>
    gid === former?.gid && uid !== former.uid ? { gid: account.hasOwnGroup ? account.gid : 0 } : null;
  if (former?.hasOwnGroup) for (const path of paths) setAccess(path, regroup, changes);
  const changed = new Set(editAcls(paths, edit, changes));
  const isDone = (path: string): boolean => changed.has(path) || readable.has(path) || withheld.has(path);
  for (const path of paths) if (!isDone(path) && giveToGroup(path, account, changes)) changed.add(path);
  const opened = [...changed].filter((path) => !withheld.has(path) && !readable.has(path));
  const refused = outermost(paths.filter((path) => !isDone(path))).filter((path) => !may(account, '-r', path));
  if (opened.length > 0) changes.say(`let the user ${account.name} read ${listed(outermost(opened))}`);
  if (withheld.size > 0)
    changes.say(
      `warning: visitors do not get ${listed(outermost([...withheld]))}, which only the owner may read. To serve such a file, run chmod -R g+rX on it, and install again`,
    );
  warnOfRefused(refused, account, changes);
  return { isChanged: opened.length > 0, closed: [...withheld, ...refused] };
}

/** For a file system without ACLs. Returns false if the user's group has other members, or if the file's group would lose its access. */
function giveToGroup(path: string, { gid, hasOwnGroup }: Account, changes: Changes): boolean {
  const choose = (stat: Stats) =>
    (stat.mode & 0o070) === 0 || stat.gid === accountOf(stat.uid).gid
      ? { gid, mode: (stat.mode & ~0o070) | (neededFor(path) << 3) }
      : null;
  return hasOwnGroup && setAccess(path, choose, changes);
}

/** Limpet reads its secret file only if no group can, so the user becomes the owner. Returns the file's real path. */
function openSecretFile({ secretFile }: NamedFiles, account: Account, changes: Changes): string | null {
  const secret = secretFile && resolveSafely(secretFile.path);
  if (secretFile === null || secret === null) return null;
  if (secretFile.isConfirmed && statOf(secret)?.isFile() && giveTo(account, secret, changes))
    changes.say(`gave ${secretFile.path} to the user ${account.name}`);
  if (!secretFile.isConfirmed && !may(account, '-r', secret))
    changes.warnOfAccess(
      `the user ${account.name} cannot read the secretFile of the configuration, which the app may have chosen. If you have created that file for this service, name it with --secret-file`,
    );
  return secret;
}

export const adviseCopy = ({ name }: Account): string =>
  `replace it with a copy that you write as that user, with runuser -u ${name} --`;

function warnOfRefused(paths: readonly string[], account: Account, changes: Changes): void {
  const { exposed = [], fixed = [] } = Object.groupBy(paths, (path) =>
    findUntrusted(dirname(path)) === null ? 'fixed' : 'exposed',
  );
  if (fixed.length > 0)
    changes.warnOfAccess(
      `the user ${account.name} cannot read ${listed(fixed)}, and Limpet cannot set an ACL there. If the app needs the file, grant access with chgrp and chmod, and restart the service`,
    );
  if (exposed.length > 0)
    changes.warnOfAccess(
      `the user ${account.name} cannot read ${listed(exposed)}. Another user may have put a symlink to any file there, so Limpet does not grant access. If the app needs it, ${adviseCopy(account)}`,
    );
}
