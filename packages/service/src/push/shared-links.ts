import {
  appendFileSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmdirSync,
  rmSync,
  symlinkSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { attempt } from '@limpet/core';
import { hasLinkAbove, isInside, isPlaceholder, listed, sqliteEndings } from '../files/app-files.ts';
import { Changes, draftOf, readPresent, realOf, statOf } from '../machine/changes.ts';
import {
  appDirOf,
  appFolderOf,
  asAppPaths,
  isLinkToShared,
  listFiles,
  pendingFolderOf,
  siteOf,
} from '../releases/release-record.ts';
import { holdsCode, isSameFile, readSharedList, sharedListOf } from '../releases/shared-files.ts';
import type { Cutover } from './cutover.ts';
import type { GitRepository } from './repository.ts';

/** Until its end, a push keeps the pushed files that it has `added` to `shared`, and its `updates` of an earlier push's files there. */
const keptFolderOf = (site: string, kind: 'added' | 'updates'): string => join(pendingFolderOf(site), kind);

function listKept(site: string, kind: 'added' | 'updates') {
  const folder = keptFolderOf(site, kind);
  const paths = statOf(folder) === undefined ? [] : listFiles(folder);
  return paths.map((path) => ({ kept: join(folder, path), home: join(site, 'shared', path) }));
}

/** Nobody finds a part of the file. */
function copyWhole(from: string, to: string): void {
  copyFileSync(from, draftOf(to));
  renameSync(draftOf(to), to);
}

/** Lists the folders that a push has made in `shared`, each with a NUL behind it. */
const madeFoldersOf = (site: string): string => join(pendingFolderOf(site), 'folders');

function makeSharedFolder(site: string, folder: string): void {
  if (statOf(folder) !== undefined) return;
  makeSharedFolder(site, dirname(folder));
  appendFileSync(madeFoldersOf(site), `${folder}\0`);
  new Changes().makeFolder(folder);
}

/** Takes out of `shared` what a push that was not deployed has put there. A file that the app has changed meanwhile is data. */
export function withdrawAdded(site: string): void {
  for (const { kept, home } of listKept(site, 'added')) {
    rmSync(draftOf(home), { force: true });
    if (isSameFile(kept, home) && !statOf(`${home}-wal`)?.size) rmSync(home);
  }
  const folders = (readPresent(madeFoldersOf(site)) ?? '').split('\0').slice(0, -1);
  // A folder in which the app has put files stays.
  for (const folder of folders.toReversed()) attempt(() => rmdirSync(folder), undefined);
}

/** Links the shared paths into a new release. What git tracks is code, unless the operator has named it. */
export class SharedLinks {
  readonly #site: string;
  readonly #release: string;
  /** The app's folder in the release. */
  readonly #folder: string;
  readonly #repository: GitRepository;
  /** Null: every line of `shared.txt` counts as named, because a person has written the list. */
  readonly #named: readonly string[] | null;
  readonly #cutover: Cutover;
  readonly #tracked: readonly string[];
  /** The paths that have got a link, except those for which a release's own file is welcome. */
  readonly #linked = new Set<string>();
  /** From then on, the release's own files may be data. */
  #hasServed = false;
  /** The pushed files in whose place the release has a shared file with other content. */
  readonly unused = new Set<string>();

  /** `tracked`: the files that the push has brought, as git names them. */
  constructor(
    release: string,
    tracked: readonly string[],
    repository: GitRepository,
    named: readonly string[] | null,
    cutover: Cutover,
  ) {
    [this.#site, this.#release, this.#repository, this.#named] = [siteOf(release), release, repository, named];
    [this.#folder, this.#cutover, this.#tracked] = [appFolderOf(release), cutover, asAppPaths(release, tracked)];
  }

  #homeOf(path: string): string {
    return join(this.#site, 'shared', path);
  }

  #isNamed(path: string): boolean {
    return this.#named?.some((one) => isInside(path, one)) ?? true;
  }

  /** Call it again after the build, which may have deleted or replaced a link. */
  link(): void {
    for (const { path, isFallback } of readSharedList(this.#site)) {
      if (hasLinkAbove(this.#folder, path) || (isFallback && statOf(join(this.#folder, path)))) continue;
      if (this.#named !== null && holdsCode(path, this.#tracked, this.#named))
        this.#linkData(path, [...this.#tracked, ...this.#listFormerFiles(path)]);
      else this.#linkWhole(path);
      if (isFallback) this.#linked.delete(path);
    }
  }

  #listFormerFiles(path: string): readonly string[] {
    return asAppPaths(this.#release, this.#repository.listFormerFiles(join(appDirOf(this.#release), path)));
  }

  /** Why the build must not be used, or null. Call it before the next `link`, which would discard what the build has put in a link's place. */
  findDiscardedBuild(): string | null {
    const isNew = (path: string): boolean =>
      statOf(join(this.#folder, path))?.isFile() === true &&
      !isSameFile(join(this.#folder, path), realOf(this.#homeOf(path)) ?? '');
    const hasNewFiles = (path: string): boolean =>
      statOf(join(this.#folder, path))?.isDirectory()
        ? listFiles(join(this.#folder, path)).some((file) => !isPlaceholder(file) && isNew(join(path, file)))
        : isNew(path);
    const paths = [...this.#linked].filter((path) => !hasLinkAbove(this.#folder, path) && hasNewFiles(path));
    if (paths.length === 0) return null;
    return `the build has put its own files in place of ${listed(paths)}, which all releases share, so those files would be discarded. If each build should make its own, delete its line in ${sharedListOf(this.#site)}. Otherwise keep the build from writing there`;
  }

  /** Links what `shared` has at `path`, except the copies of code: files that git knows by their name and by their content. */
  #linkData(path: string, code: readonly string[]): void {
    const home = realOf(this.#homeOf(path));
    if (home === null) return;
    const known = code.filter((file) => isInside(file, path));
    if (known.length === 0) this.#linkWhole(path);
    else if (statOf(home)?.isDirectory()) {
      const names = new Set(readdirSync(home));
      // SQLite makes these beside the real file.
      for (const name of names) for (const ending of sqliteEndings) names.delete(name + ending);
      for (const name of names) this.#linkData(join(path, name), known);
    } else if (statOf(`${home}-wal`)?.size || !this.#repository.hasContent(home)) this.#linkWhole(path);
  }

  #linkWhole(path: string): void {
    const own = join(this.#folder, path);
    if (hasLinkAbove(this.#folder, path)) return;
    const stat = statOf(own);
    if (isLinkToShared(this.#release, path) || (stat !== undefined && this.#hasServed)) return;
    const target = this.#hasServed ? this.#homeOf(path) : this.#cutover.targetOf(path);
    if (stat !== undefined && !stat.isSymbolicLink())
      for (const file of this.#tracked.filter((one) => isInside(one, path))) this.#offer(file);
    rmSync(own, { recursive: true, force: true });
    mkdirSync(dirname(own), { recursive: true });
    symlinkSync(target, own);
    this.#linked.add(path);
  }

  /** The shared place gets what it lacks of the pushed files, and keeps its data. */
  #offer(path: string): void {
    const [own, home] = [join(this.#folder, path), this.#homeOf(path)];
    if (!statOf(own)?.isFile()) return;
    const real = realOf(home);
    const keep = (kind: 'added' | 'updates'): string => {
      const kept = join(keptFolderOf(this.#site, kind), path);
      mkdirSync(dirname(kept), { recursive: true });
      copyFileSync(own, kept);
      return kept;
    };
    if (statOf(home) === undefined) {
      const kept = keep('added');
      makeSharedFolder(this.#site, dirname(home));
      copyWhole(kept, home);
    } else if (real === null || isSameFile(own, real)) return;
    else if (!this.#isNamed(path) && this.#repository.hasContent(real)) keep('updates');
    else this.unused.add(path);
  }

  /** For a release that has served. It gets what has become shared since, such as a new file in a folder that holds code. */
  linkMissing(): void {
    this.#hasServed = true;
    this.link();
  }

  /** For a push that is deployed. */
  commit(): void {
    this.linkMissing();
    for (const { kept, home } of listKept(this.#site, 'updates')) {
      const real = realOf(home);
      if (real !== null && this.#repository.hasContent(real)) copyWhole(kept, real);
    }
  }
}
