import { existsSync } from 'node:fs';
import { basename, dirname, join, sep } from 'node:path';
import { dataFolderPattern, isDatabase, readHead } from '../service/app-files.ts';
import { isDatabaseFolder } from '../service/shared-files.ts';
import { foldersFrom } from '../start/app-file.ts';

/* What the name, the place and the first bytes of a file say about it. Paths are relative to the release. */

export const buildFolderPattern = /^(?:dist|build|out|\.output)$/;
/** Package managers and frameworks fill these, also with pictures that they have scaled. */
export const toolFolderPattern = /^(?:node_modules|\.(?:next|nuxt|svelte-kit|turbo|yarn|npm)|coverage|__pycache__)$/i;
const cacheFolderPattern = /^(?:.*[._-])?caches?$/i;
const logFolderPattern = /^(?:logs?|pids?)$/i;
/** Only for the files directly in it, because some packages keep their store in a folder below. */
const temporaryFolderPattern = /^\.?te?mp$/i;
const derivedFilePattern =
  /\.(?:log(?:[.-][\d._-]+)?(?:\.gz)?|pid|cache|tmp|tsbuildinfo|heapsnapshot|cpuprofile)$|^\.\w+cache$/i;
const uploadFolderPattern = /^(?:.*[._-])?(?:upload(?:s|ed)?|attachments|avatars)(?:[._-].*)?$/i;
const storeFilePattern = /\.(?:[lmr]db|nedb|duckdb|realm|aof)$|^(?:.*[._-])?(?:db|database)\.(?:json|ya?ml)$/i;
/** LevelDB and RocksDB keep their newest writes in files such as 000003.log. */
const levelLogPattern = /^\d{6,}\.log$/;
const documentPattern = /\.(?:jpe?g|png|gif|webp|avif|heic|pdf|mp[34]|mov|webm|zip|(?:doc|xls|ppt)x?|od[pst])$/i;
/** multer and formidable save an upload without an ending. These are the first bytes of JPEG, PNG, GIF, PDF, ZIP, WebP and MP4. */
const documentHeadPattern = /^(?:\xff\xd8\xff|\x89PNG|GIF8|%PDF|PK[^ -~]{2}|RIFF|.{4}ftyp)/s;

/** The innermost first. */
export const foldersAbove = (path: string): readonly string[] => foldersFrom(path).slice(1, -1);

const isIn = (pattern: RegExp, path: string): boolean =>
  dirname(path)
    .split(sep)
    .some((name) => pattern.test(name));

export const isInPackages = (path: string): boolean => isIn(/^node_modules$/, path);

/** The database or the folder of uploads to which the file belongs, or null. */
export function findStore(release: string, path: string): string | null {
  const folders = foldersAbove(path);
  const database = folders.find((folder) => isDatabaseFolder(join(release, folder)));
  if (database !== undefined) return database;
  if (levelLogPattern.test(basename(path))) return folders[0] ?? path;
  if (storeFilePattern.test(basename(path)) || isDatabase(join(release, path))) return path;
  // A package may be called express-file-upload.
  const isUploads = (folder: string): boolean =>
    uploadFolderPattern.test(basename(folder)) && !existsSync(join(release, folder, 'package.json'));
  return folders.findLast(isUploads) ?? null;
}

/** Whether the file is a part of a database, or looks like an upload. Then no folder above it makes it a cache. */
export function isPrecious(release: string, path: string): boolean {
  if (findStore(release, path) !== null) return true;
  if (isIn(toolFolderPattern, path)) return false;
  return documentPattern.test(path) || documentHeadPattern.test(readHead(join(release, path)));
}

/** Whether the names say that the file is a log, a cache or the output of a build. */
export function looksDerived(path: string): boolean {
  if ([toolFolderPattern, cacheFolderPattern, logFolderPattern].some((pattern) => isIn(pattern, path))) return true;
  if (derivedFilePattern.test(basename(path)) || temporaryFolderPattern.test(basename(dirname(path)))) return true;
  const hasDataName = isIn(dataFolderPattern, path) || dataFolderPattern.test(basename(path, '.json'));
  return isIn(buildFolderPattern, path) && !hasDataName;
}
