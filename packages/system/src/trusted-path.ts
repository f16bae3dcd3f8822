import { spawnSync } from 'node:child_process';
import { lstatSync, readdirSync, readlinkSync, type Stats } from 'node:fs';
import { dirname, isAbsolute, join, sep } from 'node:path';
import { attempt } from '@limpet/core';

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

/** With an ACL, which ls marks with +, the group bits also apply to its named entries. Without getfacl, those may allow anything. */
const hasWritingEntry = (paths: readonly string[]): boolean =>
  /^\S{10}\+/m.test(outputOf('ls', '-ld', ...paths)) &&
  /^(?:user|group):\d+:.w/m.test(outputOf('getfacl', '-cnp', '--', ...paths) || 'user:1:rwx');

/** Whether the group's write bit of these files, whose group is root's, lets in another user. That group has nobody else, unless it has members. */
const letsOthersIn = (...paths: readonly string[]): boolean =>
  hasWritingEntry(paths) || /:(?!root$)[^:\n]+$/m.test(outputOf('getent', 'group', '0'));

/**
 * Decides whether root may use an absolute path, as sshd's StrictModes does: the file and every folder above it must belong to root, and
 * nobody else may write them. The same holds for each link on the way, and for its target. Returns the first that fails, or null. Of a
 * missing path, the folders that exist count.
 */
export const findUntrusted = (path: string): Untrusted | null => search(path, letsOthersIn);

/** The same for a folder of commands, and for each command in it. */
export function findUntrustedCommand(folder: string): Untrusted | null {
  // `letsOthersIn` starts programs, so it is called once for all files.
  const ofRootsGroup = new Set<string>();
  const defer = (path: string): boolean => !ofRootsGroup.add(path);
  const untrusted = findUntrusted(folder);
  if (untrusted !== null) return untrusted;
  for (const name of attempt(() => readdirSync(folder), [])) {
    const found = search(join(folder, name), defer);
    if (found !== null) return found;
  }
  return ofRootsGroup.size > 0 && letsOthersIn(...ofRootsGroup) ? { path: folder, uid: 0 } : null;
}

function search(path: string, isOpenToRootsGroup: (path: string) => boolean): Untrusted | null {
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
    const isOpen =
      (stat.mode & 0o002) !== 0 || ((stat.mode & 0o020) !== 0 && (stat.gid !== 0 || isOpenToRootsGroup(entry)));
    isSticky = isOpen && stat.isDirectory() && (stat.mode & 0o1000) !== 0;
    if (isOpen && !isSticky) return { path: entry, uid: 0 };
    folder = entry;
  }
  return isSticky ? { path: folder, uid: 0 } : null;
}

const statOf = (path: string): Stats | undefined => attempt(() => lstatSync(path), undefined);

/** The user's name, or else the number. */
const nameOfUser = (uid: number): string => outputOf('id', '-nu', String(uid)).trim() || `#${uid}`;

export const describeUntrusted = ({ path, uid }: Untrusted): string =>
  uid === 0 ? `other users can write ${path}` : `${path} belongs to the user ${nameOfUser(uid)}`;
