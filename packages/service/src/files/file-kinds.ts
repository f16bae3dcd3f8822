import { constants, existsSync, readSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { openDescriptor } from '@limpet/system';
import { statOf } from '../machine/changes.ts';
import { isNextFile } from './next-output.ts';

/* Judges what is data, by the name, the place and the first bytes of a file. The install and a push both ask here. */

export const sourcePattern = /\.(?:[cm]?[jt]sx?|vue|svelte|prisma)$/;
/** Apps keep data in folders of these names, but some keep code or fixtures there. */
export const dataFolderPattern = /^(?:\.?data|db|databases?|storage|media|files|logs?|\.?te?mp|var)$/i;
const uploadFolderPattern = /^(?:.*[._-])?(?:upload(?:s|ed)?|attachments|avatars)(?:[._-].*)?$/i;
/** The one of those names that leaves no doubt, even if git tracks some files in the folder. */
export const plainUploadsPattern = /^uploads?$/i;
const sqlitePattern = /\.(?:db3?|sqlite3?)$/i;
const otherDatabasePattern = /\.(?:[lmr]db|nedb|duckdb|realm|aof)$|^(?:.*[._-])?(?:db|database)\.(?:json|ya?ml)$/i;
/** LevelDB and RocksDB keep their newest writes in files such as 000003.log. */
const levelLogPattern = /^\d{6,}\.log$/;
const documentPattern = /\.(?:jpe?g|png|gif|webp|avif|heic|pdf|mp[34]|mov|webm|zip|(?:doc|xls|ppt)x?|od[pst])$/i;
/** multer and formidable save an upload without an ending. These are the first bytes of JPEG, PNG, GIF, PDF, ZIP, WebP and MP4. */
const documentHeadPattern = /^(?:\xff\xd8\xff|\x89PNG|GIF8|%PDF|PK[^ -~]{2}|RIFF|.{4}ftyp)/s;

const buildFolderPattern = /^(?:dist|build|out|\.output)$/;
/** Package managers and frameworks fill these, also with pictures that they have scaled. */
const toolFolderPattern = /^(?:node_modules|\.(?:next|nuxt|svelte-kit|turbo|yarn|npm)|coverage|__pycache__)$/i;
const cacheOrLogFolderPattern = /^(?:(?:.*[._-])?caches?|logs?|pids?)$/i;
/** Only for the files directly in it, because some packages keep their data in a folder below. */
const temporaryFolderPattern = /^\.?te?mp$/i;
const disposableFilePattern =
  /\.(?:log(?:[.-][\d._-]+)?(?:\.gz)?|pid|cache|tmp|tsbuildinfo|heapsnapshot|cpuprofile)$|^\.\w+cache$/i;

/** The first 16 bytes, each as a character. Empty if the file cannot be read. */
export function readHead(file: string): string {
  const head = Buffer.alloc(16);
  try {
    // A pipe without a writer would never open.
    using opened = openDescriptor(file, constants.O_RDONLY | constants.O_NONBLOCK);
    return head.toString('latin1', 0, readSync(opened.fd, head));
  } catch {
    return '';
  }
}

export const isSqlite = (file: string): boolean => readHead(file) === 'SQLite format 3\0';

/** By its ending, or by its first bytes. */
export function looksLikeSqlite(file: string): boolean {
  if (sqlitePattern.test(file)) return basename(file) !== 'Thumbs.db';
  const stat = sourcePattern.test(file) ? undefined : statOf(file);
  return stat?.isFile() === true && stat.size % 512 === 0 && isSqlite(file);
}

export const isDatabaseFile = (file: string): boolean =>
  otherDatabasePattern.test(basename(file)) || looksLikeSqlite(file);

/** The files in such a folder make sense only together: it is a database of LevelDB or Postgres. */
export const isDatabaseFolder = (folder: string): boolean =>
  ['CURRENT', 'PG_VERSION'].some((name) => existsSync(join(folder, name)));

/** A package may be called express-file-upload. */
export const isUploadFolder = (folder: string): boolean =>
  uploadFolderPattern.test(basename(folder)) && !existsSync(join(folder, 'package.json'));

/** Whether a build, a package manager or a framework fills a folder of this name. */
export const isOutputFolder = (name: string): boolean => buildFolderPattern.test(name) || toolFolderPattern.test(name);

/** The innermost first. */
export const foldersAbove = (path: string): readonly string[] => foldersFrom(path).slice(1, -1);

const isIn = (pattern: RegExp, path: string): boolean =>
  dirname(path)
    .split(sep)
    .some((name) => pattern.test(name));

export const isInPackages = (path: string): boolean => isIn(/^node_modules$/, path);

/** The database or the folder of uploads to which the file belongs, or null. Both paths are relative to `root`. */
export function findDatabaseOrUploads(root: string, path: string): string | null {
  // Turbopack's cache is a database, and a page may be called uploads.
  if (isNextFile(root, path)) return null;
  const folders = foldersAbove(path);
  const database = folders.find((folder) => isDatabaseFolder(join(root, folder)));
  if (database !== undefined) return database;
  if (levelLogPattern.test(basename(path))) return folders[0] ?? path;
  if (isDatabaseFile(join(root, path))) return path;
  return folders.findLast((folder) => isUploadFolder(join(root, folder))) ?? null;
}

/** Whether the file is a part of a database, or looks like an upload. Then it is data even in a folder for caches. */
export function isDataAnywhere(root: string, path: string): boolean {
  if (findDatabaseOrUploads(root, path) !== null) return true;
  if (isIn(toolFolderPattern, path)) return false;
  return documentPattern.test(path) || documentHeadPattern.test(readHead(join(root, path)));
}

/** Whether the names say that the file is a log, a cache or the output of a build. */
export function looksDisposable(path: string): boolean {
  if (isIn(toolFolderPattern, path) || isIn(cacheOrLogFolderPattern, path)) return true;
  if (disposableFilePattern.test(basename(path)) || temporaryFolderPattern.test(basename(dirname(path)))) return true;
  const hasDataName = isIn(dataFolderPattern, path) || dataFolderPattern.test(basename(path, '.json'));
  return isIn(buildFolderPattern, path) && !hasDataName;
}
