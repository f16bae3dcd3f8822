import { copyFileSync, linkSync, mkdirSync, readlinkSync, renameSync, rmSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { hasLinkAbove } from '../files/app-files.ts';
import { isSqlite } from '../files/file-kinds.ts';
import { draftOf, pointLink, realOf, statOf } from '../machine/changes.ts';
import {
  appFolderOf,
  besideRelease,
  isLinkToShared,
  listAppPaths,
  listReleases,
  readRecord,
  siteOf,
} from '../releases/release-record.ts';
import { readSharedList } from '../releases/shared-files.ts';

/*
 * An app that saves a shared file by renaming a new one over it replaces the link in its release, so the newest content is there and not
 * in `shared`. The old version may still do that while it ends, after the push has last looked. So a new release reaches such a file through
 * one more link, `handover/<release>`, which leads to the old release until the new one serves, and to `shared` from then on. The push
 * switches that link, and not the one in the release, which the new version may be replacing just then. The folder has its name
 * from earlier releases, whose links lead through it.
 */

const fileIn = (release: string, path: string): string => join(appFolderOf(release), path);

/** Passes the newest content of the shared files from the release that serves to the next one. */
export class Cutover {
  readonly #release: string;
  readonly #replaced: string | null;
  readonly #shared: string;
  readonly #link: string;
  /** The shared files that the new release reaches through the replaced one. */
  readonly paths: Set<string>;

  constructor(release: string, replaced: string | null, paths: readonly string[] = []) {
    [this.#release, this.#replaced, this.paths] = [release, replaced, new Set(paths)];
    [this.#shared, this.#link] = [join(siteOf(release), 'shared'), besideRelease('handover', release)];
  }

  /** Where the new release's link for a shared path has to point. */
  targetOf(path: string): string {
    const replaced = this.#replaced;
    if (replaced !== null && this.#canPass(path, replaced)) {
      if (this.paths.size === 0) {
        mkdirSync(dirname(this.#link), { recursive: true });
        pointLink(this.#link, appFolderOf(replaced));
      }
      this.paths.add(path);
    }
    return join(this.paths.has(path) ? this.#link : this.#shared, path);
  }

  /**
   * For a release that has served before, and is to serve again. Its links may lead to a release that has since been rolled back too, and it
   * may have saved a copy of its own. Returns the places to which such outdated copies have moved.
   */
  relink(): readonly string[] {
    const [release, replaced] = [this.#release, this.#replaced];
    if (replaced === null || replaced === release) return [];
    const links = listAppPaths(release).filter((path) => isLinkToShared(release, path));
    // `handover/<release>` is about to change, and the replaced release may reach a file through it.
    for (const path of links)
      if (statOf(this.#link) && readlinkSync(fileIn(release, path)) === join(this.#link, path))
        pointLink(fileIn(release, path), join(readlinkSync(this.#link), path));
    const made = readRecord('made', release);
    const isSaved = (path: string): boolean =>
      statOf(fileIn(release, path))?.isFile() === true &&
      made?.isUnchanged(path) === false &&
      !hasLinkAbove(appFolderOf(release), path);
    const saved = readSharedList(siteOf(release)).flatMap(({ path }) => (isSaved(path) ? path : []));
    const moved: string[] = [];
    for (const path of [...links, ...saved]) {
      const own = fileIn(release, path);
      if (leadsThrough(fileIn(replaced, path), own) || !this.#canPass(path, replaced)) continue;
      if (saved.includes(path)) {
        const aside = join(siteOf(release), 'left', `${basename(release)}-${Math.floor(modifiedMsOf(own))}`, path);
        replaceWith(own, aside);
        moved.push(aside);
      }
      pointLink(own, this.targetOf(path));
    }
    return moved;
  }

  /** Whether the new release has to reach this path through the replaced one, which has or will get its newest content. */
  #canPass(path: string, replaced: string): boolean {
    const home = join(this.#shared, path);
    const used = realOf(fileIn(replaced, path));
    const isSharedAsFolder = statOf(home)?.isFile() === false || hasLinkAbove(appFolderOf(replaced), path);
    if (isSharedAsFolder) return false;
    if (used === null) return isYetToBeWritten(replaced, path, home);
    return isMovable(used) && (used === realOf(home) || isSavedInRelease(used, path, home, siteOf(replaced)));
  }

  /** For a release that serves. The other releases then follow its link, so that a rollback finds the newest content too. */
  complete(): void {
    const [replaced, paths] = [this.#replaced, [...this.paths]];
    if (replaced === null || paths.length === 0) return;
    const files = paths.map((path) => ({ path, home: join(this.#shared, path), used: realOf(fileIn(replaced, path)) }));
    for (const { home, used } of files) if (used !== null && used !== realOf(home)) replaceWith(used, home);
    pointLink(this.#link, this.#shared);
    for (const release of listReleases(siteOf(replaced)).filter((one) => one !== this.#release))
      for (const { path, used } of files)
        if (fileIn(release, path) === used || isLinkToShared(release, path))
          pointLink(fileIn(release, path), fileIn(this.#release, path));
  }
}

/** As many as Linux follows. */
const linksMax = 40;

/** Whether the links that begin at `link` pass or end at `file`, which is named by its real folder. */
function leadsThrough(link: string, file: string): boolean {
  for (let [at, count] = [link, 0]; count < linksMax && statOf(at)?.isSymbolicLink(); count += 1) {
    const target = resolve(dirname(at), readlinkSync(at));
    at = join(realOf(dirname(target)) ?? dirname(target), basename(target));
    if (at === file) return true;
  }
  return false;
}

/** Whether the release links to a shared file that does not exist yet. */
const isYetToBeWritten = (release: string, path: string, home: string): boolean =>
  statOf(home) === undefined && isLinkToShared(release, path);

/** SQLite keeps its journal beside the real file, so that cannot move while the app runs. */
const isMovable = (file: string): boolean => statOf(file)?.isFile() === true && !isSqlite(file);

/** Whether the app has saved `file` in one of the site's releases, no earlier than `home` was written. */
function isSavedInRelease(file: string, path: string, home: string, site: string): boolean {
  const holder = listReleases(site).find((release) => fileIn(release, path) === file);
  const isWritten = holder !== undefined && !readRecord('made', holder)?.isUnchanged(path);
  return isWritten && modifiedMsOf(file) >= modifiedMsOf(home);
}

const modifiedMsOf = (file: string): number => statOf(file)?.mtimeMs ?? 0;

/** Whether the file of a release that was rolled back is only an earlier state of `newest`, because the release before it has gone on from there. */
export function isSuperseded(release: string, path: string, next: string): boolean {
  const [own, newest] = [statOf(fileIn(release, path)), realOf(fileIn(next, path))];
  // No release has followed one whose deploy has failed.
  const wasFollowed = realOf(besideRelease('handover', release)) === realOf(join(siteOf(release), 'shared'));
  if (own === undefined || newest === null || !wasFollowed || !isLinkToShared(next, path)) return false;
  return !isSqlite(newest) && own.mtimeMs <= modifiedMsOf(newest);
}

/** By a hard link if it can, because the new version may have the file open. */
function replaceWith(file: string, home: string): void {
  const draft = draftOf(home);
  mkdirSync(dirname(home), { recursive: true });
  rmSync(draft, { force: true });
  try {
    linkSync(file, draft);
  } catch {
    copyFileSync(file, draft);
  }
  renameSync(draft, home);
  // rename does nothing if both names are of one file.
  rmSync(draft, { force: true });
}
