import { existsSync, readdirSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import {
  dataFolderPattern,
  isDatabase,
  isInside,
  isPlaceholder,
  sourcePattern,
  sqliteEndings,
  uploadsPattern,
} from '../service/app-files.ts';
import { realOf, statOf } from '../service/changes.ts';
import { isSameFile } from '../service/shared-files.ts';
import { foldersFrom } from '../start/app-file.ts';
import { isLinkToShared, listFiles, type ReleaseRecord, readRecord } from './release-record.ts';
import type { GitRepository } from './repository.ts';

/* Finds what the app has created or changed in its release, and the next release would lack or reset. */

/** Packages, git and Limpet keep these for themselves. */
const toolFolderPattern = /^(?:node_modules|\.(?:git|limpet|limpet-pending))$|\.removed-by-limpet-\d+$/;
const cacheFolderPattern =
  /^(?:.*[._-])?caches?$|^\.(?:next|nuxt|svelte-kit|turbo|yarn|npm)$|^(?:coverage|__pycache__)$/i;
const logFolderPattern = /^(?:logs?|pids?)$/i;
/** Only for the files directly in it, because some packages keep their store in a folder below. */
const temporaryFolderPattern = /^\.?te?mp$/i;
const buildFolderPattern = /^(?:dist|build|out|\.output)$/;
const derivedFilePattern =
  /\.(?:log(?:[.-][\d._-]+)?(?:\.gz)?|pid|cache|tmp|tsbuildinfo|heapsnapshot|cpuprofile)$|^\.\w+cache$/i;
/** LevelDB and RocksDB keep their newest writes in files such as 000003.log. */
const levelLogPattern = /^\d{6,}\.log$/;
const codePattern = /\.(?:sql|md|html?|css)$/i;
/** For a release without a record: how long after its packages the rest of it was written, at most. */
const copyMs = 2_000;
/** From this many files on, the remedy names their folder. */
const folderFilesMin = 4;

export interface FoundData {
  /** Files, or whole folders, whose loss stops a push. */
  readonly data: readonly string[];
  /** Logs, caches and build output. */
  readonly derived: readonly string[];
  /** Files that were copied from the app's folder, and that the push does not bring. */
  readonly unpushed: readonly string[];
}

/** Names decide only what may be lost. Whatever they do not explain is data. */
function isDerived(release: string, path: string): boolean {
  const folders = dirname(path).split(sep);
  const isIn = (pattern: RegExp): boolean => folders.some((name) => pattern.test(name));
  if (isIn(cacheFolderPattern)) return true;
  if (isIn(uploadsPattern) || levelLogPattern.test(basename(path)) || isDatabase(join(release, path))) return false;
  if (isIn(logFolderPattern) || derivedFilePattern.test(basename(path))) return true;
  if (temporaryFolderPattern.test(basename(dirname(path)))) return true;
  return isIn(buildFolderPattern) && !isIn(dataFolderPattern) && !dataFolderPattern.test(basename(path, '.json'));
}

/** A database is one thing with its journals. */
function mainFileOf(release: string, path: string): string {
  const ending = sqliteEndings.find((one) => path.endsWith(one));
  const main = ending === undefined ? path : path.slice(0, -ending.length);
  return statOf(join(release, main)) === undefined ? path : main;
}

const isCode = (path: string): boolean => sourcePattern.test(path) || codePattern.test(path);

const foldersAbove = (path: string): readonly string[] => foldersFrom(path).slice(1, -1);

/** Names the folder instead of its files if the app will go on to add files there. `code` is what the commits have. */
function groupFiles(files: readonly string[], code: readonly string[]): readonly string[] {
  const withCode = new Set(code.filter((path) => !isPlaceholder(path)).flatMap(foldersAbove));
  const withSource = new Set(code.filter(isCode).flatMap(foldersAbove));
  const counts = new Map<string, number>();
  for (const path of files) counts.set(dirname(path), (counts.get(dirname(path)) ?? 0) + 1);
  const isFilled = (folder: string): boolean =>
    !withSource.has(folder) && (uploadsPattern.test(basename(folder)) || (counts.get(folder) ?? 0) >= folderFilesMin);
  const isWhole = (folder: string): boolean =>
    !buildFolderPattern.test(basename(folder)) && (!withCode.has(folder) || isFilled(folder));
  return [...new Set(files.map((path) => foldersAbove(path).findLast(isWhole) ?? path))].sort();
}

/** Without a record, the time of the release's packages stands for the time at which it was made. */
function guessUnchanged(release: string): (path: string) => boolean {
  const modules = join(release, 'node_modules');
  const packages = existsSync(modules) ? readdirSync(modules).map((name) => join(name, 'package.json')) : [];
  const madeMs = packages.reduce((latest, path) => Math.max(latest, statOf(join(modules, path))?.mtimeMs ?? 0), 0);
  return (path) => (statOf(join(release, path))?.mtimeMs ?? 0) <= madeMs + copyMs;
}

type FileKind = keyof FoundData | null;

/** A release in which the app has run. */
class UsedRelease {
  readonly #folder: string;
  readonly #repository: GitRepository;
  readonly #record: ReleaseRecord | null;
  readonly #isUnchanged: (path: string) => boolean;
  /** Undefined for the copy of the app's folder. */
  readonly #commit: string | undefined;
  readonly #tracked: ReadonlySet<string>;

  constructor(folder: string, repository: GitRepository) {
    [this.#folder, this.#repository, this.#record] = [folder, repository, readRecord(folder)];
    this.#isUnchanged = this.#record?.isUnchanged ?? guessUnchanged(folder);
    this.#commit = /^\d{8}-\d{6}-([0-9a-f]+)$/.exec(basename(folder))?.[1];
    this.#tracked = new Set(this.#commit === undefined ? [] : repository.listFiles(this.#commit));
  }

  /** `next` is the file that the new release has at the path, or null. `pushed` are the files of its commit. */
  classify(path: string, next: string | null, pushed: ReadonlySet<string>): FileKind {
    const [file, stat] = [join(this.#folder, path), statOf(join(this.#folder, path))];
    const isNew = !this.#isUnchanged(path) || (this.#record === null && isDatabase(file));
    if ((!isNew && this.#commit !== undefined) || isLinkToShared(this.#folder, path)) return null;
    if (stat?.isSymbolicLink()) return isNew && next === null && realOf(file) !== null ? 'data' : null;
    if (stat?.isFile() === false || (next !== null && isSameFile(file, next))) return null;
    if (this.#commit !== undefined && this.#tracked.has(path))
      return this.#repository.isAsIn(this.#commit, path, file) ? null : 'data';
    if (stat?.size === 0 && !pushed.has(path)) return null;
    if (isDerived(this.#folder, mainFileOf(this.#folder, path))) return isNew ? 'derived' : null;
    if (!isNew) return this.#classifyCopied(path, next);
    // Without a record, a file that the new build has made too is taken for the old build's.
    const isBuilt =
      this.#commit !== undefined && (this.#record?.files.has(path) ?? (next !== null && !pushed.has(path)));
    // A build may also make the first content of a store.
    const isStore = isDatabase(file) || foldersAbove(path).some((one) => dataFolderPattern.test(one));
    return isBuilt && !isStore && !(this.#record !== null && path.endsWith('.json')) ? 'derived' : 'data';
  }

  /** The file was in the app's folder before the service ran, so only its place and its type tell what it is. */
  #classifyCopied(path: string, next: string | null): FileKind {
    const file = join(this.#folder, path);
    if (isPlaceholder(path)) return null;
    const isInDataFolder = foldersAbove(path).some((one) => dataFolderPattern.test(one));
    const isData = isDatabase(file) || (isInDataFolder && !isCode(path));
    if (isData && !this.#repository.hasContent(file)) return 'data';
    return next === null ? 'unpushed' : null;
  }
}

/** Compares the release `old`, in which the app has run, with the release `fresh` of `commit`. */
export function findData(old: string, fresh: string, commit: string, repository: GitRepository): FoundData {
  const [used, pushed] = [new UsedRelease(old, repository), new Set(repository.listFiles(commit))];
  const found = { data: new Set<string>(), derived: new Set<string>(), unpushed: new Set<string>() };
  for (const path of listFiles(old, (folder) => toolFolderPattern.test(basename(folder)))) {
    const main = mainFileOf(old, path);
    // SQLite makes its index of a journal again.
    const kind = main !== path && path.endsWith('-shm') ? null : used.classify(path, realOf(join(fresh, path)), pushed);
    if (kind !== null) found[kind].add(main);
  }
  const group = (files: ReadonlySet<string>): readonly string[] => groupFiles([...files], [...pushed]);
  return { data: group(found.data), derived: group(found.derived), unpushed: group(found.unpushed) };
}

/** The paths of `found` that are not inside one of `left`. */
export const withoutLeft = (found: readonly string[], left: readonly string[]): readonly string[] =>
  found.filter((path) => !left.some((one) => one === '.' || isInside(path, one)));
