import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isInside, sqliteEndings } from './app-files.ts';
import { type Changes, readPresent, statOf } from './changes.ts';
import { type Owner, serviceError, tryProgram } from './machine.ts';

/*
 * A shared path lives once, in `shared/` of the service's own folder. The app's folder and each release have a link to it. Nothing here
 * deletes content: of two copies that differ, one goes to `left/`.
 */

export interface SharedPath {
  /** Relative to the app's folder. */
  readonly path: string;
  /** A release keeps its own file if the push has brought one. */
  readonly isFallback: boolean;
}

/** The hook reads this file. Each line has a path, with `?` in front of a fallback. */
export const sharedListOf = (state: string): string => join(state, 'shared.txt');

export const readSharedList = (state: string): readonly SharedPath[] =>
  (readPresent(sharedListOf(state)) ?? '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '')
    .map((line) => ({ path: line.replace(/^\?|\/+$/g, ''), isFallback: line.startsWith('?') }));

export const formatSharedList = (paths: readonly SharedPath[]): string =>
  paths.map(({ path, isFallback }) => `${isFallback ? '?' : ''}${path}\n`).join('');

const realOf = (path: string): string | null => (existsSync(path) ? realpathSync(path) : null);

/** Whether a folder between `root` and the last name of `path` is a link. Root must not follow a link that the app may have made. */
export function hasLinkAbove(root: string, path: string): boolean {
  const above = dirname(path);
  return above !== '.' && (statOf(join(root, above))?.isSymbolicLink() === true || hasLinkAbove(root, above));
}

/** Larger files are not read into memory. */
const comparedBytesMax = 16 * 1024 * 1024;

function isSameFile(one: string, other: string): boolean {
  const [first, second] = [statOf(one), statOf(other)];
  if (first?.isSymbolicLink() && second?.isSymbolicLink()) return readlinkSync(one) === readlinkSync(other);
  if (!first?.isFile() || !second?.isFile() || first.size !== second.size) return false;
  if (first.size > comparedBytesMax) return tryProgram(['cmp', '-s', one, other]).isOk;
  return readFileSync(one).equals(readFileSync(other));
}

/** The files in such a folder make sense only together: it is a database of LevelDB or Postgres. */
const isDatabaseFolder = (folder: string): boolean =>
  ['CURRENT', 'PG_VERSION'].some((name) => existsSync(join(folder, name)));

/** The folders that have or need a service's shared paths. */
export interface SharedPlaces {
  readonly state: string;
  /** The app's folder, without links. */
  readonly folder: string;
  /** The oldest first. */
  readonly releases: readonly string[];
  /** The one of these folders that the service runs. */
  readonly current: string;
}

/** Gathers the copies of shared paths. The service must not run meanwhile. */
export class SharedFiles {
  readonly #places: SharedPlaces;
  readonly #owner: Owner;
  readonly #changes: Changes;

  constructor(places: SharedPlaces, owner: Owner, changes: Changes) {
    this.#places = places;
    this.#owner = owner;
    this.#changes = changes;
  }

  homeOf(path: string): string {
    return join(this.#places.state, 'shared', path);
  }

  /** The folders that do not have their link yet. The one that the service runs is the last. */
  findUnlinked({ path, isFallback }: SharedPath): readonly string[] {
    const { folder, releases, current } = this.#places;
    return [folder, ...releases]
      .toSorted((one, other) => Number(one === current) - Number(other === current))
      .filter((place) => {
        if (hasLinkAbove(place, path)) return false;
        const [own, stat] = [join(place, path), statOf(join(place, path))];
        if (stat === undefined) return true;
        if (place !== folder && isFallback) return false;
        if (stat.isSymbolicLink()) return statOf(this.homeOf(path)) === undefined && existsSync(own);
        return realOf(this.homeOf(path)) !== own;
      });
  }

  /** `isData`: the app writes the path. Otherwise people edit it, so its newest copy counts. */
  gather(shared: SharedPath, isData: boolean): void {
    const { path } = shared;
    const { state, folder, current } = this.#places;
    const home = this.homeOf(path);
    if (hasLinkAbove(state, join('shared', path)))
      throw serviceError(`a folder above ${home} is a link: replace it with a real folder`);
    const places = this.findUnlinked(shared);
    const isNew = statOf(home) === undefined;
    this.#makeFoldersAbove(path);
    for (const place of places) {
      const own = join(place, path);
      const stat = statOf(own);
      if (stat === undefined) this.#changes.makeFolder(dirname(own), place === folder ? undefined : this.#owner);
      else if (statOf(home) === undefined && this.#staysInPlace(place, path)) {
        this.#changes.link(home, realpathSync(own));
        continue;
      } else if (stat.isSymbolicLink()) continue;
      else {
        const target = realOf(home) ?? home;
        if (!isInside(target, realpathSync(state)) && !isInside(target, folder)) {
          this.#changes.say(
            `warning: ${own} stays as it is, because ${home} is a link to ${target}: move its files there`,
          );
          continue;
        }
        const isNewer = !isData && stat.mtimeMs > (statOf(target)?.mtimeMs ?? 0);
        const aside = join('left', `${place === folder ? 'app' : basename(place)}-${Date.now()}`, path);
        this.#merge(own, target, place === current || (isData ? isNew : isNewer), aside);
        for (const rest of [own, ...sqliteEndings.map((ending) => own + ending)].filter(statOf))
          this.#changes.remove(rest);
      }
      this.#changes.link(own, home);
    }
  }

  /** They are as closed to other users as those in the app's folder. */
  #makeFoldersAbove(path: string): void {
    const above = dirname(path);
    if (above !== '.') this.#makeFoldersAbove(above);
    const mode = above === '.' ? undefined : statOf(join(this.#places.folder, above))?.mode;
    this.#changes.makeFolder(this.homeOf(above), this.#owner, ((mode ?? 0o755) & 0o777) | 0o700);
  }

  /** A link that a person has made keeps its target, and a folder stays on its own disk. */
  #staysInPlace(place: string, path: string): boolean {
    const own = join(place, path);
    if (statOf(own)?.isSymbolicLink()) return realOf(own) !== null;
    const isMounted =
      statSync(own).dev !== statSync(this.#places.state).dev || tryProgram(['mountpoint', '-q', own]).isOk;
    return place === this.#places.folder && statSync(own).isDirectory() && isMounted;
  }

  /** Moves into `to` what it lacks. What stays at `from` is there too. `aside`: where the loser of two different files goes. */
  #merge(from: string, to: string, wins: boolean, aside: string): void {
    const present = statOf(to);
    if (present === undefined) this.#move(from, to);
    else if (present.isDirectory() && statOf(from)?.isDirectory() && !isDatabaseFolder(to)) {
      const names = new Set(readdirSync(from));
      const isPart = (name: string): boolean =>
        sqliteEndings.some((ending) => name.endsWith(ending) && names.has(name.slice(0, -ending.length)));
      for (const name of names)
        if (!isPart(name)) this.#merge(join(from, name), join(to, name), wins, join(aside, name));
    } else if (!isSameFile(from, to) || sqliteEndings.some((ending) => statOf(from + ending)?.size)) {
      const { state } = this.#places;
      if (hasLinkAbove(state, aside)) throw serviceError(`${state}/left is a link: replace it with a real folder`);
      this.#changes.makeFolder(join(state, dirname(aside)), this.#owner, 0o700);
      this.#move(wins ? to : from, join(state, aside));
      if (wins) this.#move(from, to);
      this.#changes.say(
        `warning: two copies of ${to} differed. The app uses ${wins ? `that from ${from}` : 'the shared one'}, and the other is now ${join(state, aside)}`,
      );
    }
  }

  /** SQLite may make its other files while the new service runs, so an undo moves those back too. */
  #move(from: string, to: string): void {
    for (const ending of ['', ...sqliteEndings]) this.#changes.move(from + ending, to + ending);
  }
}
