import {
  chmodSync,
  chownSync,
  constants,
  fstatSync,
  lstatSync,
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
import { type Acl, formatAcl, parseAcl } from './acl.ts';
import { type Changes, draftOf, makeFolderWithMode, statOf } from './changes.ts';
import { type Account, asUser, runProgram, serviceError, tryProgram } from './machine.ts';

/*
 * The only changes that root itself makes among an app's files, because the service's user lacks the rights. Each takes a path without
 * links, and works through a descriptor: a link that somebody puts on the way, before or meanwhile, leads it nowhere else.
 */

/** Linux's O_PATH, which Node does not name. It opens anything, also a socket, without reading it. */
const pathOnly = 0o10000000;

interface Pinned {
  readonly path: string;
  readonly fd: number;
  /** A name that keeps meaning this very file. */
  readonly name: string;
  readonly stat: Stats;
}

/** Undefined if the path is missing, or has a link. */
export function pin(path: string, open: DisposableStack): Pinned | undefined {
  if (statOf(path) === undefined) return undefined;
  const { fd } = open.use(openDescriptor(path, pathOnly | constants.O_NOFOLLOW));
  const [name, stat] = [`/proc/self/fd/${fd}`, fstatSync(fd)];
  return stat.isSymbolicLink() || readlinkSync(name) !== path ? undefined : { path, fd, name, stat };
}

export function withPinned<Result>(path: string, act: (name: string, stat: Stats) => Result): Result | undefined {
  using open = new DisposableStack();
  const pinned = pin(path, open);
  return pinned && act(pinned.name, pinned.stat);
}

/** For a step that makes, renames or deletes the last name of `path`, and so follows no link there. */
export function atName(path: string, act: (name: string) => unknown): void {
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

/** A folder of packages has thousands of files, so each call of getfacl or setfacl takes this many. */
const filesPerCall = 200;

/** Runs getfacl or setfacl on the files, which it gets as descriptors. Returns null if it fails. */
function runOnPinned(words: readonly string[], files: readonly Pinned[]): string | null {
  if (files.length === 0) return '';
  const names = files.map((_, at) => `/proc/self/fd/${at + 3}`);
  const stdio = ['ignore' as const, 'pipe' as const, 'pipe' as const, ...files.map(({ fd }) => fd)];
  const { isOk, output } = tryProgram([...words, ...names], { stdio });
  if (output === `spawnSync ${words[0]} ENOENT`)
    throw serviceError(
      `Limpet needs setfacl to control who can read ${files[0]?.path}: install it, for example with apt-get install acl`,
    );
  return isOk ? output : null;
}

interface AclEdit {
  readonly file: Pinned;
  readonly before: string;
  readonly after: string;
}

/** Returns the edits that have succeeded. */
const writeAcls = (edits: readonly AclEdit[]): readonly AclEdit[] =>
  [...Map.groupBy(edits, ({ after, file }) => `${file.stat.dev} ${after}`).values()].flatMap((group) => {
    const files = group.map(({ file }) => file);
    return runOnPinned(['setfacl', '--set', group[0]?.after ?? ''], files) === null ? [] : group;
  });

/**
 * Changes the ACLs of the paths, and returns those that have changed. It skips a path that root must not change, unless the edit
 * `grantsNothing`, and a path on a file system without ACLs. Throws LIMPET_SERVICE if setfacl is not installed.
 */
export function editAcls(
  paths: readonly string[],
  edit: (acl: Acl, path: string, stat: Stats) => Acl,
  changes: Changes,
  { grantsNothing = false } = {},
): readonly string[] {
  const changed: string[] = [];
  for (let at = 0; at < paths.length; at += filesPerCall) {
    using open = new DisposableStack();
    const files = paths.slice(at, at + filesPerCall).flatMap((path) => pin(path, open) ?? []);
    const texts = runOnPinned(['getfacl', '--numeric', '--access'], files)?.split('\n\n') ?? [];
    const edits = files.flatMap((file, place) => {
      if (!texts[place]) return [];
      const acl = parseAcl(texts[place]);
      const after = formatAcl(edit(acl, file.path, file.stat));
      const isAllowed = (): boolean => grantsNothing || mayChange(file.path, file.name, file.stat);
      return after !== formatAcl(acl) && isAllowed() ? { file, before: formatAcl(acl), after } : [];
    });
    const done = writeAcls(edits);
    changes.onUndo(() => undoAclEdits(done));
    changed.push(...done.map(({ file }) => file.path));
  }
  return changed;
}

function undoAclEdits(edits: readonly AclEdit[]): void {
  using open = new DisposableStack();
  writeAcls(
    edits.flatMap(({ file: { path, stat }, before, after }) => {
      const file = pin(path, open);
      return file?.stat.ino === stat.ino && file.stat.uid === stat.uid ? { file, before: after, after: before } : [];
    }),
  );
}

/** Also makes the folders above it. They are root's. */
export function makeAppFolder(path: string, changes: Changes): void {
  if (statOf(path) !== undefined) return;
  makeAppFolder(dirname(path), changes);
  atName(path, (name) => makeFolderWithMode(name, 0o755));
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

export function renameInAppFolder(from: string, to: string, changes: Changes): void {
  rename(from, to);
  changes.onUndo(() => rename(to, from));
}

/** Moves what belongs to the user out of the app's folder, into a folder of the user. An undo also moves back what appears later. */
export function moveToUser(from: string, to: string, account: Account, changes: Changes): void {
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

const originalOf = (path: string): string => `${path}.removed-by-limpet`;

/** For another file system. The user copies, and the original stays under another name until `deleteOriginal`. */
function copyOver(from: string, to: string, account: Account, changes: Changes): void {
  const draft = draftOf(to);
  const runAsUser = (...words: string[]): string => asUser(account, () => runProgram(words));
  changes.onUndo(() => runAsUser('rm', '-rf', draft, to));
  runAsUser('rm', '-rf', draft);
  runAsUser('cp', '-aT', from, draft);
  // A power cut must not leave only a copy that has not reached the disk.
  runAsUser('sync', '--file-system', draft);
  runAsUser('mv', '-T', draft, to);
  renameInAppFolder(from, originalOf(from), changes);
}

/** Deletes what `moveToUser` has kept of a path that it had to copy. */
export function deleteOriginal(path: string, account: Account): void {
  const original = originalOf(path);
  const stat = statOf(original);
  if (stat?.uid !== account.uid) return;
  asUser(account, () => runProgram(['find', original, '-mindepth', '1', '-delete']));
  atName(original, stat.isDirectory() ? rmdirSync : unlinkSync);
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
