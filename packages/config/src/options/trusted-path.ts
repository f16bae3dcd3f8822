import { spawnSync } from 'node:child_process';
import { lstatSync, readlinkSync, type Stats } from 'node:fs';
import { dirname, isAbsolute, join, sep } from 'node:path';

/** A file, folder or link that somebody besides root can change. */
export interface Untrusted {
  readonly path: string;
  /** Its owner. That is 0 if root owns it, and lets a group or everybody write it. */
  readonly uid: number;
}

/** As many links as Linux follows in one path. */
const linksMax = 40;

const outputOf = (program: string, ...args: string[]): string =>
  spawnSync(program, args, { env: { PATH: '/usr/bin:/bin' }, encoding: 'utf8' }).stdout ?? '';

function canOthersWrite(path: string, { mode, gid }: Stats): boolean {
  if ((mode & 0o022) === 0) return false;
  if ((mode & 0o002) !== 0 || gid !== 0) return true;
  // Root's own group lets nobody in, unless it has members. With an access list, which ls marks with +, the bits are not the group's.
  return /^.{10}\+/.test(outputOf('ls', '-ld', path)) || /:(?!root$)[^:\n]+$/m.test(outputOf('getent', 'group', '0'));
}

/**
 * Decides whether root may use an absolute path, as sshd's StrictModes does: the file and every folder above it must belong to root, and
 * nobody else may write them. The same holds for each link on the way, and for its target. Returns the first that fails, or null. Of a
 * missing path, the folders that exist count.
 */
export function findUntrusted(path: string): Untrusted | null {
  const names = ['.', ...path.split(sep)];
  let [folder, links]: [string, number] = [sep, 0];
  let isSticky = false;
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    const entry = join(folder, name);
    const stat = statOf(entry);
    // In a folder such as /tmp, others cannot replace what is root's. But they can take a free name, also with a hard link.
    if (stat === undefined) return isSticky ? { path: folder, uid: 0 } : null;
    if (stat.uid !== 0) return { path: entry, uid: stat.uid };
    if (isSticky && !stat.isDirectory() && stat.nlink > 1) return { path: folder, uid: 0 };
    if (stat.isSymbolicLink()) {
      if (++links > linksMax) return { path: entry, uid: 0 };
      const target = readlinkSync(entry);
      names.unshift('.', ...target.split(sep));
      folder = isAbsolute(target) ? sep : dirname(entry);
      continue;
    }
    const isOpen = canOthersWrite(entry, stat);
    isSticky = isOpen && stat.isDirectory() && (stat.mode & 0o1000) !== 0;
    if (isOpen && !isSticky) return { path: entry, uid: 0 };
    folder = entry;
  }
  return isSticky ? { path: folder, uid: 0 } : null;
}

function statOf(path: string): Stats | undefined {
  try {
    return lstatSync(path);
  } catch {
    return undefined;
  }
}

/** The user's name, or else the number. */
const nameOfUser = (uid: number): string => outputOf('id', '-nu', String(uid)).trim() || `#${uid}`;

export const describeUntrusted = ({ path, uid }: Untrusted): string =>
  uid === 0 ? `other users can write ${path}` : `${path} belongs to the user ${nameOfUser(uid)}`;
