import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isInside, isPlaceholder, sqliteEndings, walk } from '../files/app-files.ts';
import {
  dataFolderPattern,
  findDatabaseOrUploads,
  foldersAbove,
  isDataAnywhere,
  isInPackages,
  isOutputFolder,
  looksDisposable,
  looksLikeSqlite,
  plainUploadsPattern,
  sourcePattern,
} from '../files/file-kinds.ts';
import { isNextFile } from '../files/next-output.ts';
import { realOf, statOf } from '../machine/changes.ts';
import {
  appDirOf,
  appFolderOf,
  asAppPaths,
  commitOf,
  fromAppDir,
  isLinkToShared,
  isOutsideApp,
  type ReleaseRecord,
  readRecord,
} from '../releases/release-record.ts';
import { isSameFile } from '../releases/shared-files.ts';
import { isSuperseded } from './cutover.ts';
import type { GitRepository } from './repository.ts';

/* Finds what the app has created or changed in a release, and the next release would lack or reset. */

const limpetFolderPattern = /^\.limpet(?:-pending)?$|\.removed-by-limpet-\d+$/;
const codePattern = /\.(?:sql|md|html?|css)$/i;
/** For a release without a record: how long after its packages the rest of it was written, at most. */
const copyMs = 2_000;
/** From this many files on, the remedy names their folder. */
const folderFilesMin = 4;
/** Of a folder with more files, a message names only the folder. */
const namedFilesMax = 8;

/** The release that a push has made. */
export interface NextRelease {
  readonly folder: string;
  /** The files of its commit, relative to the app's folder. */
  readonly pushed: ReadonlySet<string>;
  /** The release whose place it takes. */
  readonly replaced: string | null;
}

export interface FoundFiles {
  readonly files: readonly string[];
  /** For a remedy: the folder instead of its files, if the app will go on to add files there. */
  readonly places: readonly string[];
  /** For a message: the files, or their folder if they are many. */
  readonly names: readonly string[];
}

export interface FoundData {
  /** The loss of these stops a push. */
  readonly data: FoundFiles;
  /** A push only names these: logs, caches, build output, empty files, and what the owner has chosen to leave. */
  readonly others: FoundFiles;
}

/** A database is one thing with its journals. */
function mainFileOf(release: string, path: string): string {
  const ending = sqliteEndings.find((one) => path.endsWith(one));
  const main = ending === undefined ? path : path.slice(0, -ending.length);
  return main === path || statOf(join(release, main)) === undefined ? path : main;
}

const isCode = (path: string): boolean => sourcePattern.test(path) || codePattern.test(path);

const isInDataFolder = (path: string): boolean => foldersAbove(path).some((one) => dataFolderPattern.test(one));

/** `code` is what pushes and builds make. */
export function groupFiles(release: string, files: readonly string[], code: readonly string[]): FoundFiles {
  const mains = [...new Set(files.map((path) => mainFileOf(release, path)))].sort();
  const tops = new Set(mains.map((path) => path.split('/')[0]));
  const near = code.filter((path) => tops.has(path.split('/')[0]));
  const withCode = new Set(near.filter((path) => !isPlaceholder(path)).flatMap(foldersAbove));
  const withSource = new Set(near.filter(isCode).flatMap(foldersAbove));
  const byFolder = Map.groupBy(mains, (path) => dirname(path));
  const isFilled = (folder: string): boolean =>
    !withSource.has(folder) &&
    (plainUploadsPattern.test(basename(folder)) || (byFolder.get(folder)?.length ?? 0) >= folderFilesMin);
  const isWhole = (folder: string): boolean =>
    basename(folder) !== '..' && !isOutputFolder(basename(folder)) && (!withCode.has(folder) || isFilled(folder));
  const groups = Map.groupBy(mains, (path) => foldersAbove(path).findLast(isWhole) ?? path);
  const names = [...groups].flatMap(([place, paths]) =>
    paths.length > namedFilesMax ? `${place} (${paths.length} files)` : paths,
  );
  return { files, places: [...groups.keys()], names };
}

/** Without a record, the time of the release's packages stands for the time at which it was made. */
function guessUnchanged(release: string): (path: string) => boolean {
  const modules = join(release, 'node_modules');
  const packages = existsSync(modules) ? readdirSync(modules).map((name) => join(name, 'package.json')) : [];
  const madeMs = packages.reduce((latest, path) => Math.max(latest, statOf(join(modules, path))?.mtimeMs ?? 0), 0);
  return (path) =>
    (statOf(join(release, path))?.mtimeMs ?? 0) <= madeMs + copyMs && !looksLikeSqlite(join(release, path));
}

/** `code`: a push or a build has made it. `safe`: the next release has it too, or an earlier push has named it. */
type FileKind = keyof FoundData | 'code' | 'safe';

/** A release in which the app may have run. */
class UsedRelease {
  readonly #release: string;
  /** The app's folders in this release and in the next. */
  readonly #folder: string;
  readonly #nextFolder: string;
  readonly #next: NextRelease;
  readonly #repository: GitRepository;
  readonly #made: ReleaseRecord | null;
  readonly #named: ReleaseRecord | null;
  readonly #isUnchanged: (path: string) => boolean;
  /** Undefined for the copy of the app's folder. */
  readonly #commit: string | undefined;
  readonly #tracked: ReadonlySet<string>;

  constructor(release: string, next: NextRelease, repository: GitRepository) {
    [this.#release, this.#next, this.#repository] = [release, next, repository];
    [this.#folder, this.#nextFolder] = [appFolderOf(release), appFolderOf(next.folder)];
    [this.#made, this.#named] = [readRecord('made', release), readRecord('named', release)];
    this.#isUnchanged = this.#made?.isUnchanged ?? guessUnchanged(this.#folder);
    this.#commit = commitOf(release);
    this.#tracked = new Set(this.#commit === undefined ? [] : asAppPaths(release, repository.listFiles(this.#commit)));
  }

  classify(path: string, isLink: boolean): FileKind {
    if (this.#named?.isUnchanged(path)) return 'safe';
    if (isLink && isLinkToShared(this.#release, path)) return this.#isNoLongerShared(path) ? 'data' : 'safe';
    const isNew = !this.#isUnchanged(path);
    if (!isNew && (this.#commit !== undefined || isInPackages(path) || isOutsideApp(path))) return 'code';
    if (isNextFile(this.#folder, path)) return isNew ? 'others' : 'code';
    const [file, next] = [join(this.#folder, path), realOf(join(this.#nextFolder, path))];
    if (isLink) return isNew ? this.#classifyLink(path, next) : 'code';
    const stat = statOf(file);
    // Sockets and pipes have no content, and SQLite makes its index of a journal again.
    if (stat?.isFile() === false || (path.endsWith('-shm') && mainFileOf(this.#folder, path) !== path)) return 'safe';
    if (next === file || (next !== null && isSameFile(file, next))) return 'safe';
    if (this.#release !== this.#next.replaced && isSuperseded(this.#release, path, this.#next.folder)) return 'others';
    if (this.#commit !== undefined && this.#tracked.has(path)) {
      if (this.#repository.isAsIn(this.#commit, join(appDirOf(this.#release), path), file)) return 'code';
      // The owner has committed the app's change, and may have edited the file since.
      return this.#release !== this.#next.replaced && this.#repository.hasContent(file) ? 'others' : 'data';
    }
    if (!isNew) return this.#classifyCopied(path, next);
    return stat?.size === 0 && !this.#next.pushed.has(path) ? 'others' : this.#classifyWritten(path, next);
  }

  /** The list of shared paths has lost a line, or was not restored. */
  #isNoLongerShared(path: string): boolean {
    const isInUse = this.#release === this.#next.replaced && realOf(join(this.#folder, path)) !== null;
    return isInUse && statOf(join(this.#nextFolder, path)) === undefined;
  }

  #classifyLink(path: string, next: string | null): FileKind {
    const target = realOf(join(this.#folder, path));
    if (target !== null && target === next) return 'safe';
    return target !== null && next === null && !isInside(target, this.#release) && !looksDisposable(path)
      ? 'data'
      : 'others';
  }

  /** Names decide only whether a file stops the push. Whatever they do not explain is data. */
  #classifyWritten(path: string, next: string | null): FileKind {
    if (isInside(path, '.git')) return 'others';
    if (isDataAnywhere(this.#folder, mainFileOf(this.#folder, path))) return 'data';
    if (looksDisposable(path)) return 'others';
    // Without a record, a file that the new build has made too is taken for the old build's.
    const isBuilt =
      this.#commit !== undefined && (this.#made?.files.has(path) ?? (next !== null && !this.#next.pushed.has(path)));
    // A build may also make the first content of a data file.
    const mayBeData = isInDataFolder(path) || (this.#made !== null && path.endsWith('.json'));
    return isBuilt && !mayBeData ? 'others' : 'data';
  }

  /** The file was in the app's folder before the service ran, so only its place and its type tell what it is. */
  #classifyCopied(path: string, next: string | null): FileKind {
    const file = join(this.#folder, path);
    if (isPlaceholder(path) && !looksLikeSqlite(file)) return 'code';
    const isInDataPlace =
      (isInDataFolder(path) && !looksDisposable(path)) || findDatabaseOrUploads(this.#folder, path) !== null;
    const isData = isInDataPlace && !isCode(path) && statOf(file)?.size !== 0;
    if (isData && !this.#repository.hasContent(file)) return 'data';
    return next === null ? 'others' : 'code';
  }
}

/** Compares the release `old` with the next one. `isLeft` says of a file whether the owner has chosen to go on without it. */
export function findData(
  old: string,
  next: NextRelease,
  repository: GitRepository,
  isLeft: (path: string) => boolean,
): FoundData {
  const used = new UsedRelease(old, next, repository);
  const found: Record<FileKind, string[]> = { data: [], others: [], code: [...next.pushed], safe: [] };
  const [appDir, folder] = [appDirOf(old), appFolderOf(old)];
  walk(old, (entry, isFolder, isLink) => {
    if (isFolder) return !limpetFolderPattern.test(basename(entry));
    const path = fromAppDir(appDir, entry);
    const kind = used.classify(path, isLink);
    found[kind === 'data' && isLeft(mainFileOf(folder, path)) ? 'others' : kind].push(path);
    return false;
  });
  return { data: groupFiles(folder, found.data, found.code), others: groupFiles(folder, found.others, found.code) };
}
