import { chmodSync, lchownSync, lstatSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { layout, type OwnerIds, parseManifest, readOwnerIds, type SnapshotManifest } from '../backup/manifest.ts';
import type { Restic } from '../backup/restic.ts';
import { type StoredSnapshot, shortIdOf } from '../backup/snapshots.ts';
import { hasLinkAbove, sqliteEndings } from '../files/app-files.ts';
import { statOf } from '../machine/changes.ts';
import { runProgram, serviceError } from '../machine/machine.ts';
import { isLogin } from '../records/account.ts';
import { userOf } from '../records/installed-services.ts';

/*
 * Unpacks a snapshot in a folder that only root can enter, so nobody can swap a file meanwhile. The site has written much of the snapshot,
 * though, and may have left a symlink anywhere. So nothing here follows one.
 */

/** In the service's own folder. */
export const dumpsName = 'restored-dumps';

export const readManifest = async (restic: Restic, { id }: StoredSnapshot): Promise<SnapshotManifest> =>
  parseManifest(await restic.run(['dump', id, `/${layout.manifest}`]));

/** The manifest was written before the upload, and so lacks what has gone wrong there. */
export const warnOfGaps = ({ isComplete }: StoredSnapshot, { problems }: SnapshotManifest): readonly string[] =>
  (isComplete || problems.length > 0 ? problems : ['the upload has missed files']).map(
    (problem) => `warning: the snapshot is incomplete: ${problem}`,
  );

export const removeTree = (path: string): string => runProgram(['rm', '-rf', '--one-file-system', '--', path]);

interface Unpacked {
  /** Has each path of the snapshot below it. */
  readonly files: string;
  /** The owners that this machine does not know. */
  readonly strangers: readonly string[];
}

/** Replaces `folder`. The files get their owners by name, and lose their ACLs, which have the numbers of another machine. */
export async function unpack(
  restic: Restic,
  snapshot: StoredSnapshot,
  manifest: SnapshotManifest,
  folder: string,
): Promise<Unpacked> {
  removeTree(folder);
  mkdirSync(folder, 0o700);
  const result = await restic.attempt(['restore', snapshot.id, '--target', folder]);
  // restic 0.14 goes on after a file that it cannot write.
  if (result.code !== 0 || result.stderr.includes('ignoring error')) throw restic.errorOf(result);
  const files = join(folder, layout.files);
  try {
    applyStaged(manifest, join(folder, layout.staged), files);
  } catch (error) {
    throw serviceError(
      `the snapshot ${shortIdOf(snapshot)} is not as Limpet has planned it: ${(error as Error).message}`,
    );
  }
  runProgram(['setfacl', '--recursive', '--physical', '--remove-all', '--remove-default', files]);
  return { files, strangers: mapOwners(files, manifest) };
}

const isFolder = (path: string | Buffer): boolean => lstatSync(path, { throwIfNoEntry: false })?.isDirectory() === true;

/** A file's name need not be UTF-8. */
const below = (folder: Buffer, name: Buffer): Buffer => Buffer.concat([folder, Buffer.from('/'), name]);

/** Puts the copies of the backup into the places of their originals. */
export function applyStaged(
  { state, databases }: Pick<SnapshotManifest, 'state' | 'databases'>,
  staged: string,
  files: string,
): void {
  const [frozen, dumps] = [join(staged, layout.frozen), join(staged, layout.dumps)];
  if (isFolder(frozen)) mergeInto(Buffer.from(frozen), Buffer.from(files + state));
  if (isFolder(dumps)) {
    // If the dump has failed, that of an earlier restore must not be taken for it.
    removeTree(join(files + state, dumpsName));
    if (readdirSync(dumps).length > 0) renameSync(dumps, join(files + state, dumpsName));
  }
  for (const [number, { path, uid, gid, mode }] of databases.entries()) {
    const [name, target] = [join(layout.databases, String(number)), files + path];
    if (hasLinkAbove(staged, name) || !statOf(join(staged, name))?.isFile())
      throw new Error(`it has no copy of ${path}`);
    if (hasLinkAbove(files, path.slice(1))) throw new Error(`a folder above ${path} is a symlink`);
    // The app has deleted the database's folder during the backup.
    if (!isFolder(dirname(target))) continue;
    // SQLite would apply an old journal to the copy.
    for (const ending of ['', ...sqliteEndings]) rmSync(target + ending, { recursive: true, force: true });
    renameSync(join(staged, name), target);
    lchownSync(target, uid, gid);
    chmodSync(target, mode);
  }
}

function mergeInto(from: Buffer, to: Buffer): void {
  for (const name of readdirSync(from, 'buffer')) {
    const [source, target] = [below(from, name), below(to, name)];
    if (isFolder(source) && isFolder(target)) mergeInto(source, target);
    else {
      rmSync(target, { recursive: true, force: true });
      renameSync(source, target);
    }
  }
}

/** nobody and nogroup. */
const nobodyId = 65_534;

/** By the old number. An unknown person's files go to root, as do those of an unknown group. A site's files must never become root's. */
export function planOwners(
  manifest: Pick<SnapshotManifest, 'users' | 'groups'>,
  siteUser: string,
  users: OwnerIds,
  groups: OwnerIds,
) {
  const namesOf = (ids: OwnerIds) =>
    new Map(
      Object.entries(ids)
        .map(([name, id]) => [id, name] as const)
        .reverse(),
    );
  const [oldUsers, oldGroups] = [namesOf(manifest.users), namesOf(manifest.groups)];
  const [newUsers, newGroups] = [new Map(Object.entries(users)), new Map(Object.entries(groups))];
  const strangers = new Set<string>();
  return {
    strangers,
    uidOf(uid: number): number {
      const name = oldUsers.get(uid);
      const known = newUsers.get(name ?? '');
      if (known !== undefined) return known;
      strangers.add(name ?? `#${uid}`);
      return name !== undefined && name !== siteUser && isLogin({ uid }) ? 0 : nobodyId;
    },
    gidOf: (gid: number): number => newGroups.get(oldGroups.get(gid) ?? '') ?? 0,
  };
}

function mapOwners(files: string, manifest: SnapshotManifest): readonly string[] {
  const [users, groups] = [Object.keys(manifest.users), Object.keys(manifest.groups)];
  const { strangers, uidOf, gidOf } = planOwners(
    manifest,
    userOf(manifest.service),
    readOwnerIds('passwd', users),
    readOwnerIds('group', groups),
  );
  const linked = new Set<bigint>();
  const give = (path: Buffer): void => {
    const stat = lstatSync(path, { bigint: true });
    // The second name of a file already has the new number, which may have been another user's.
    if (stat.nlink > 1n && !stat.isDirectory()) {
      if (linked.has(stat.ino)) return;
      linked.add(stat.ino);
    }
    const [uid, gid] = [uidOf(Number(stat.uid)), gidOf(Number(stat.gid))];
    // This also clears a program's setuid and setgid bits.
    if (uid !== Number(stat.uid) || gid !== Number(stat.gid)) lchownSync(path, uid, gid);
    if (stat.isDirectory()) for (const name of readdirSync(path, 'buffer')) give(below(path, name));
  };
  give(Buffer.from(files));
  return [...strangers];
}
