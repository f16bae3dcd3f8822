import {
  chmodSync,
  chownSync,
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  renameSync,
  rmdirSync,
  type Stats,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { findUntrusted } from '@limpet/config';
import { openDescriptor } from '@limpet/system';
import { type Changes, statOf } from './changes.ts';
import { type Account, asUser, runProgram, serviceError } from './machine.ts';

/*
 * The only changes that root itself makes among an app's files, because the service's user lacks the rights. Each takes a path without
 * links, and works through a descriptor: a link that somebody puts on the way, before or meanwhile, leads it nowhere else.
 */

/** Linux's O_PATH, which Node does not name. It opens anything, also a socket, without reading it. */
const pathOnly = 0o10000000;

/** Calls `act` with a name that keeps meaning this very file. Returns undefined if the path is missing, or has a link. */
function withPinned<Result>(path: string, act: (pinned: string, stat: Stats) => Result): Result | undefined {
  if (statOf(path) === undefined) return undefined;
  using file = openDescriptor(path, pathOnly | constants.O_NOFOLLOW);
  const [pinned, stat] = [`/proc/self/fd/${file.fd}`, fstatSync(file.fd)];
  return stat.isSymbolicLink() || readlinkSync(pinned) !== path ? undefined : act(pinned, stat);
}

/** For a step that makes, renames or deletes the last name of `path`, and so follows no link there. */
function atName(path: string, act: (name: string) => unknown): void {
  const isDone = withPinned(dirname(path), (folder) => {
    act(join(folder, basename(path)));
    return true;
  });
  if (!isDone) throw serviceError(`${dirname(path)} is missing, or is a symlink: make it a real folder`);
}

/** The path without links. Null if it is missing, or if another user's link leads to what is not that user's. */
export function resolveSafely(path: string): string | null {
  try {
    const real = realpathSync(path);
    const { uid } = lstatSync(real);
    if (real === path || findUntrusted(path) === null) return real;
    const links = foldersFrom(path).filter((one) => lstatSync(one).isSymbolicLink());
    // As with Apache's SymLinksIfOwnerMatch, a user may lead root only to that user's own files, and never to root's.
    const mayLeadThere = (owner: number): boolean => owner === 0 || owner === uid;
    const owners = [...links.map((link) => lstatSync(link).uid), findUntrusted(path)?.uid ?? 0];
    if (uid === 0 && links.length > 0) return null;
    return owners.every(mayLeadThere) ? real : null;
  } catch {
    return null;
  }
}

type Access = Pick<Stats, 'uid' | 'gid' | 'mode'>;

/** Into a folder that others can write, they may have moved a file of root's, or put a hard link to any file. */
function mayChange(path: string, pinned: string, stat: Stats): boolean {
  if (findUntrusted(dirname(path)) === null) return true;
  if (stat.isDirectory()) return stat.uid !== 0 || readdirSync(pinned).length === 0;
  const now = statOf(path);
  return stat.uid !== 0 && now?.ino === stat.ino && now.nlink === 1;
}

function applyAccess(pinned: string, stat: Stats, { uid, gid, mode }: Access): void {
  chownSync(pinned, uid, gid);
  // A program must not get the rights of a new owner.
  chmodSync(pinned, mode & (stat.isDirectory() ? 0o7777 : 0o777));
}

/** Changes the owner, group or mode. Returns false, and changes nothing, if root must not. */
export function setAccess(path: string, choose: (stat: Stats) => Partial<Access> | null, changes: Changes): boolean {
  const isChanged = withPinned(path, (pinned, before) => {
    const chosen = choose(before);
    if (chosen === null || !mayChange(path, pinned, before)) return false;
    const wanted = { uid: before.uid, gid: before.gid, mode: before.mode, ...chosen };
    applyAccess(pinned, before, wanted);
    changes.onUndo(() =>
      withPinned(
        path,
        (again, now) => now.ino === before.ino && now.uid === wanted.uid && applyAccess(again, now, before),
      ),
    );
    return true;
  });
  return isChanged === true;
}

/** Also makes the folders above it. They are root's. */
export function makeAppFolder(path: string, changes: Changes): void {
  if (statOf(path) !== undefined) return;
  makeAppFolder(dirname(path), changes);
  const mask = process.umask(0o022);
  try {
    atName(path, (name) => mkdirSync(name));
  } finally {
    process.umask(mask);
  }
  changes.onUndo(() => withPinned(path, (pinned) => readdirSync(pinned).length === 0) && atName(path, rmdirSync));
}

export function linkInAppFolder(path: string, target: string, changes: Changes): void {
  makeAppFolder(dirname(path), changes);
  atName(path, (name) => symlinkSync(target, name));
  changes.onUndo(() => atName(path, unlinkSync));
}

export function unlinkInAppFolder(path: string, changes: Changes): void {
  const target = readlinkSync(path);
  atName(path, unlinkSync);
  changes.onUndo(() => atName(path, (name) => symlinkSync(target, name)));
}

const rename = (from: string, to: string): void => atName(from, (one) => atName(to, (other) => renameSync(one, other)));

/** Moves what belongs to the user out of the app's folder, into a folder of the user. An undo also moves back what appears later. */
export function handOver(from: string, to: string, account: Account, changes: Changes): void {
  const move = (source: string, target: string): void =>
    void withPinned(dirname(to), (_, { uid }) => {
      if (uid !== account.uid) throw serviceError(`${dirname(to)} does not belong to the user ${account.name}`);
      rename(source, target);
    });
  try {
    if (statOf(from) !== undefined) move(from, to);
    changes.onUndo(() => statOf(to) && statOf(to)?.dev === statOf(dirname(from))?.dev && move(to, from));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EXDEV') throw error;
    copyOver(from, to, account, changes);
  }
  if (statOf(from) !== undefined) throw serviceError(`${dirname(to)} is a symlink: replace it with a real folder`);
}

/** For another file system. The user copies, and the original stays until the install has succeeded. */
function copyOver(from: string, to: string, account: Account, changes: Changes): void {
  const hidden = `${from}.removed-by-limpet-${process.pid}`;
  const runAsUser = (...words: string[]): string => asUser(account, () => runProgram(words));
  changes.onUndo(() => runAsUser('rm', '-rf', to));
  runAsUser('cp', '-aT', from, to);
  rename(from, hidden);
  changes.onUndo(() => rename(hidden, from));
  changes.onCommit(() => {
    runAsUser('find', hidden, '-mindepth', '1', '-delete');
    atName(hidden, statOf(hidden)?.isDirectory() ? rmdirSync : unlinkSync);
  });
}

/** Replaces the link at `path` with a copy of `target`, if that is a file of root's which `isSound` accepts. Returns whether it did. */
export function takeBack(path: string, target: string, isSound: (stat: Stats) => boolean, changes: Changes): boolean {
  const isTaken = withPinned(target, (source, stat) => {
    if (!stat.isFile() || stat.uid !== 0 || stat.nlink !== 1 || !isSound(stat)) return false;
    const [before, temporary] = [readlinkSync(path), `${path}.new-by-limpet-${process.pid}`];
    atName(temporary, (name) => writeFileSync(name, readFileSync(source), { flag: 'wx', mode: 0o600, flush: true }));
    withPinned(temporary, (copy, made) => made.uid === 0 && made.nlink === 1 && applyAccess(copy, made, stat));
    rename(temporary, path);
    changes.onUndo(() => {
      atName(temporary, (name) => symlinkSync(before, name));
      rename(temporary, path);
    });
    return true;
  });
  return isTaken === true;
}
