import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { basename, dirname, join, relative } from 'node:path';
import { hasLinkAbove, isInside, isPlaceholder, sqliteEndings, withSqliteParts } from '../files/app-files.ts';
import { isDatabaseFolder, isSqlite, plainUploadsPattern } from '../files/file-kinds.ts';
import { type Changes, finishReplace, readPresent, realOf, statOf } from '../machine/changes.ts';
import { runProgram, serviceError, tryProgram } from '../machine/machine.ts';
import { movingFolderOf } from '../records/installed-services.ts';

/*
 * Each release has a link to a shared path in `shared/` of the service's own folder. Data lives there. For a file that people edit, such as
 * .env, `shared/` has a link to the app's folder. All of this runs as the service's user, and none of it deletes content: of two copies
 * that differ, one goes to `left/`.
 */

export interface SharedPath {
  /** Relative to the app's folder. */
  readonly path: string;
  /** A release keeps its own file if the push has brought one. */
  readonly isFallback: boolean;
}

/** A push reads this file, and root does not obey it. Each line has a path, with `?` in front of a fallback. */
export const sharedListOf = (state: string): string => join(state, 'shared.txt');

export const readSharedList = (state: string): readonly SharedPath[] =>
  (readPresent(sharedListOf(state)) ?? '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .map((line) => ({ path: line.replace(/^\??(?:\.\/)?|\/+$/g, ''), isFallback: line.startsWith('?') }))
    .filter(({ path }) => path.split('/').every((name) => !/^\.{0,2}$|\p{Cc}/u.test(name)));

export const formatSharedList = (paths: readonly SharedPath[]): string =>
  paths.map(({ path, isFallback }) => `${isFallback ? '?' : ''}${path}\n`).join('');

/** Whether a line of the list can hold the path. */
export const isListable = (path: string): boolean => !/\p{Cc}|^[?\s]|\s$/u.test(path);

/** Whether root's own tools may run or obey what the app's folder has at the path. Some packages keep data in their own folder. */
export const isAppCode = (path: string): boolean =>
  /^(?:\.|(?:package(?:-lock)?|npm-shrinkwrap)\.json|node_modules(?:\/(?:@[^/]+\/)?[^./][^/]*)?)$/.test(path) ||
  ['.git', '.ssh', 'node_modules/.bin', 'node_modules/limpet'].some((folder) => isInside(path, folder));

/** Root's Limpet may load the packages of the app's folder, so only the releases share such a path. */
export const isInPackage = (path: string): boolean => /^node_modules\/(?!\.cache(?:\/|$))/.test(path);

/** Whether `file` is Limpet's link for a shared path. It leads to `shared`, or to a release that may have newer content. */
export function isOwnLink(state: string, file: string): boolean {
  if (!statOf(file)?.isSymbolicLink()) return false;
  const [top = '', , ...rest] = relative(state, readlinkSync(file)).split('/');
  return top === 'shared' || (['handover', 'releases'].includes(top) && file.endsWith(`/${rest.join('/')}`));
}

/**
 * Whether git's files at a shared path are code, of which each release gets its own. They are not if the operator has named the path, or
 * in a folder for uploads, which must stay one folder for the files that users add.
 */
export const holdsCode = (path: string, tracked: readonly string[], named: readonly string[]): boolean =>
  !named.some((one) => isInside(path, one)) &&
  !plainUploadsPattern.test(basename(path)) &&
  tracked.some((file) => file === path || (isInside(file, path) && !isPlaceholder(file)));

/** Larger files are not read into memory. */
const comparedBytesMax = 16 * 1024 * 1024;

export function isSameFile(one: string, other: string): boolean {
  const [first, second] = [statOf(one), statOf(other)];
  if (first?.isSymbolicLink() && second?.isSymbolicLink()) return readlinkSync(one) === readlinkSync(other);
  if (!first?.isFile() || !second?.isFile() || first.size !== second.size) return false;
  if (first.size > comparedBytesMax) return tryProgram(['cmp', '-s', one, other]).isOk;
  return readFileSync(one).equals(readFileSync(other));
}

/** The folders that have or need a service's shared paths. */
export interface SharedPlaces {
  readonly state: string;
  /** The app's folder, without links. */
  readonly folder: string;
  /** The app's folder in each release, the newest first. */
  readonly releases: readonly string[];
  /** The one of these folders that the service runs. */
  readonly current: string;
}

/** What the app's folder has at a shared path: nothing, a copy that root has handed over to `stagedOf`, or one that stays there. */
export type AppCopy = 'none' | 'moved' | 'stays';

/** Gathers the copies of shared paths. The service must not run meanwhile. */
export class SharedFiles {
  readonly #places: SharedPlaces;
  readonly #changes: Changes;
  #removals = 0;
  /** For the files and folders that have come to `shared/`, where they were before. */
  readonly #origins = new Map<string, string>();

  constructor(places: SharedPlaces, changes: Changes) {
    this.#places = places;
    this.#changes = changes;
  }

  homeOf(path: string): string {
    return join(this.#places.state, 'shared', path);
  }

  /** Where root puts the copy of the app's folder. */
  stagedOf(path: string): string {
    return join(movingFolderOf(this.#places.state), 'app', path);
  }

  /** A free place for a copy from `place` that the app does not use. After a kill it is the same, so a database stays with its journal. */
  #asideOf(place: string, path: string): string {
    const { state, folder } = this.#places;
    const name = place === folder ? 'app' : place === 'shared' ? place : relative(state, place).split('/')[1];
    for (let number = Math.floor(statOf(movingFolderOf(state))?.birthtimeMs ?? 0); ; number++) {
      const aside = join(state, 'left', `${name}-${number}`, path);
      if (statOf(aside) === undefined) return aside;
    }
  }

  /** It is deleted with the folder `moving`, so a kill leaves nothing among the app's data. */
  #remove(path: string): void {
    const folder = join(movingFolderOf(this.#places.state), 'removed');
    this.#changes.makeFolder(folder, 0o700);
    while (statOf(join(folder, String(this.#removals))) !== undefined) this.#removals += 1;
    this.#changes.move(path, join(folder, String(this.#removals)));
  }

  /** The releases that do not have their link yet. */
  findUnlinked({ path, isFallback }: SharedPath): readonly string[] {
    return this.#places.releases.filter((release) => {
      if (hasLinkAbove(release, path)) return false;
      const [own, stat] = [join(release, path), statOf(join(release, path))];
      if (stat === undefined) return true;
      if (isFallback) return false;
      if (stat.isSymbolicLink()) return statOf(this.homeOf(path)) === undefined && realOf(own) !== null;
      return realOf(this.homeOf(path)) !== own;
    });
  }

  /** The copy that the app uses now wins. After it come the shared one, that of the app's folder, and those of the newest releases. */
  gather(shared: SharedPath, appCopy: AppCopy): void {
    const { path } = shared;
    const { state, folder, current } = this.#places;
    const home = this.homeOf(path);
    if (hasLinkAbove(state, join('shared', path)))
      throw serviceError(`a folder above ${home} is a symlink: replace it with a real folder`);
    for (const release of this.#places.releases) finishReplace(join(release, path));
    const releases = this.findUnlinked(shared);
    this.#makeFoldersAbove(path);
    if (appCopy === 'stays') this.#linkToAppFolder(path);
    const places = [...(appCopy === 'moved' ? [folder] : []), ...releases];
    for (const place of places.toSorted((one, other) => Number(other === current) - Number(one === current))) {
      const own = place === folder ? this.stagedOf(path) : join(place, path);
      const stat = statOf(own);
      if (stat?.isSymbolicLink()) {
        // A link that a person has made keeps its target.
        if (statOf(home) === undefined) this.#changes.link(home, realOf(own) ?? own);
        continue;
      }
      if (stat !== undefined) {
        if (place !== folder) this.#adopt(own);
        const isFile = statOf(realOf(home) ?? home)?.isFile() === true;
        const isOutdated = isFile && place === current && !isSameFile(own, realOf(home) ?? home);
        if (isOutdated && statOf(home)?.isSymbolicLink()) this.#unlinkHome(path, own);
        this.#merge(place, path, realOf(home) ?? home);
      }
      if (place === folder) continue;
      this.#changes.makeFolder(dirname(own));
      this.#changes.link(own, this.#targetFor(path));
    }
  }

  /** The app may save a file by rename, which replaces its link. So other releases go through that link, and a rollback finds the content. */
  #targetFor(path: string): string {
    const [home, used] = [this.homeOf(path), join(this.#places.current, path)];
    const isLinked = statOf(used)?.isSymbolicLink() === true && readlinkSync(used) === home;
    const isRelease = this.#places.releases.includes(this.#places.current);
    return isLinked && isRelease && statOf(home)?.isFile() && !isSqlite(home) ? used : home;
  }

  /** The user cannot move or write what root has put into a release, but can replace it with a copy. */
  #adopt(own: string): void {
    const isForeign = ['!', '-type', 'l', '!', '-uid', String(process.geteuid?.())];
    if (tryProgram(['find', own, ...isForeign, '-print', '-quit']).output !== '')
      this.#changes.replace(own, (copy) => runProgram(['cp', '-aT', own, copy]));
  }

  #linkToAppFolder(path: string): void {
    const [home, own] = [this.homeOf(path), join(this.#places.folder, path)];
    if (statOf(home)?.isFile() && isSameFile(home, own)) this.#remove(home);
    if (statOf(home) === undefined) this.#changes.link(home, own);
  }

  #unlinkHome(path: string, used: string): void {
    const home = this.homeOf(path);
    this.#changes.say(`warning: ${realOf(home)} differs from ${used}, which the app uses, and which is now ${home}`);
    this.#remove(home);
  }

  /** They are as closed to other users as those in the app's folder. */
  #makeFoldersAbove(path: string): void {
    const above = dirname(path);
    if (above !== '.') this.#makeFoldersAbove(above);
    const stat = above === '.' ? undefined : statOf(join(this.#places.folder, above));
    this.#changes.makeFolder(this.homeOf(above), ((stat?.isDirectory() ? stat.mode : 0o755) & 0o755) | 0o700);
  }

  /** Moves to `to` what it lacks of the copy that `place` has of `path`, and leaves nothing of that copy in `place`. */
  #merge(place: string, path: string, to: string): void {
    const origin = join(place, path);
    const from = place === this.#places.folder ? this.stagedOf(path) : origin;
    const present = statOf(to);
    // A file in this folder is shared already.
    if (isOwnLink(this.#places.state, from) && (present !== undefined || readlinkSync(from) === to)) this.#remove(from);
    else if (present === undefined) {
      this.#move(from, to);
      this.#origins.set(to, origin);
    } else if (present.isDirectory() && statOf(from)?.isDirectory() && !isDatabaseFolder(to)) {
      const names = new Set(readdirSync(from));
      const isPart = (name: string): boolean =>
        sqliteEndings.some((ending) => name.endsWith(ending) && names.has(name.slice(0, -ending.length)));
      for (const name of names) if (!isPart(name)) this.#merge(place, join(path, name), join(to, name));
      this.#remove(from);
    } else if (
      isSameFile(from, to) &&
      !sqliteEndings.some((end) => statOf(from + end)?.size || statOf(to + end)?.size)
    ) {
      for (const rest of withSqliteParts(from).filter(statOf).toReversed()) this.#remove(rest);
    } else {
      const wins = place === this.#places.current || origin === realOf(join(this.#places.current, path));
      const aside = this.#asideOf(wins ? 'shared' : place, path);
      this.#changes.makeFolder(dirname(aside), 0o700);
      this.#move(wins ? to : from, aside);
      if (wins) {
        this.#move(from, to);
        this.#origins.set(to, origin);
      }
      const [moved, source] = [...this.#origins].findLast(([one]) => isInside(to, one)) ?? [];
      const used = moved === undefined ? 'the shared one' : `that from ${source}${to.slice(moved.length)}`;
      this.#changes.say(`warning: two copies of ${to} differed. The app uses ${used}, and the other is now ${aside}`);
    }
  }

  /** SQLite may make its other files while the new service runs, so an undo moves those back too. The database goes last, to show what a kill has left. */
  #move(from: string, to: string): void {
    for (const ending of [...sqliteEndings, '']) this.#changes.move(from + ending, to + ending);
  }
}
