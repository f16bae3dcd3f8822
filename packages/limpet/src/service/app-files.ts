import { closeSync, existsSync, mkdtempSync, openSync, readdirSync, readSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, sep } from 'node:path';
import { statOf } from './changes.ts';
import { tryProgram } from './machine.ts';

/* Finds the files in an app's folder that belong to the installation, and not to the code. All paths are relative to that folder. */

const uploadsPattern = /^uploads?$/i;
/** Apps keep data in folders of these names, but some keep code or fixtures there. */
const dataFolderPattern = /^(?:\.?data|db|databases?|storage|media|files|attachments|avatars|logs?|\.?te?mp|var)$/i;
const databasePattern = /\.(?:db3?|sqlite3?)$/i;
const envFilePattern = /^(?:\.env(?:\.(?!.*(?:example|sample|template|dist|defaults)$).+)?|.+\.env)$/i;
const sourcePattern = /\.(?:[cm]?[jt]sx?|vue|svelte|prisma)$/;
/** What package managers, builds and tools make. */
const madePattern =
  /^(?:node_modules|dist|build|out|coverage|\.(?:git|limpet|next|nuxt|output|svelte-kit|cache|yarn))$/;
/** Deep enough for `apps/web/public/uploads`. */
const depthMax = 4;

/** SQLite keeps a part of a database in files with these endings, beside the main file. */
export const sqliteEndings: readonly string[] = ['-wal', '-shm', '-journal'];

export const isInside = (path: string, folder: string): boolean => (path + sep).startsWith(folder + sep);

/** Null if `path` is not below `folder`. */
export function pathBelow(folder: string, path: string): string | null {
  const inside = relative(folder, path);
  return inside === '' || inside.split(sep)[0] === '..' ? null : inside;
}

/** Sorted, and without the paths that are inside others. */
export const outermost = (paths: readonly string[]): readonly string[] =>
  [...new Set(paths)].filter((path) => !paths.some((other) => other !== path && isInside(path, other))).sort();

function isSqlite(file: string): boolean {
  const head = Buffer.alloc(16);
  const fd = openSync(file, 'r');
  try {
    readSync(fd, head);
  } finally {
    closeSync(fd);
  }
  return head.toString('latin1') === 'SQLite format 3\0';
}

/** Calls `visit` for each path below `root`, and enters a folder if it returns true. It follows no link. */
export function walk(root: string, visit: (path: string, isFolder: boolean) => boolean, from = ''): void {
  for (const entry of readdirSync(join(root, from), { withFileTypes: true })) {
    const path = join(from, entry.name);
    if (visit(path, entry.isDirectory()) && entry.isDirectory()) walk(root, visit, path);
  }
}

function hasSource(folder: string): boolean {
  let isFound = false;
  walk(folder, (path) => {
    isFound ||= sourcePattern.test(path);
    return !isFound;
  });
  return isFound;
}

function isDataFolder(root: string, path: string, tracked: readonly string[]): boolean {
  const isUploads = uploadsPattern.test(basename(path));
  if (!isUploads && !dataFolderPattern.test(path)) return false;
  const pushed = tracked.filter((file) => isInside(file, path));
  // Users may upload scripts to public/uploads, but src/uploads has the code that takes them.
  if (isUploads && /^(?:\.|.*(?:public|static))$/.test(dirname(path)))
    return !pushed.some((file) => sourcePattern.test(file));
  return pushed.length === 0 && !hasSource(join(root, path));
}

interface FoundFiles {
  /** What the app writes: uploads, databases and the like. */
  readonly data: readonly string[];
  readonly envFiles: readonly string[];
}

/** `tracked` are the files of the app's repository, as far as they are known. */
export function findOwnFiles(root: string, tracked: readonly string[]): FoundFiles {
  const [data, envFiles]: [string[], string[]] = [[], []];
  // A file such as .gitkeep is only there so that the folder exists.
  const content = tracked.filter((path) => !basename(path).startsWith('.'));
  walk(root, (path, isFolder) => {
    const [name, whole, depth] = [basename(path), join(root, path), path.split(sep).length];
    if (madePattern.test(name)) return false;
    if (isFolder) {
      const isData = isDataFolder(root, path, content);
      if (isData) data.push(path);
      return !isData && depth < depthMax;
    }
    const stat = statOf(whole);
    if (envFilePattern.test(name)) envFiles.push(path);
    else if (stat?.isSymbolicLink() && uploadsPattern.test(name)) data.push(path);
    else if (databasePattern.test(name) && name !== 'Thumbs.db') data.push(path);
    else if (stat?.isFile() && !sourcePattern.test(name) && stat.size % 512 === 0 && isSqlite(whole)) data.push(path);
    return false;
  });
  return { data: data.sort(), envFiles: envFiles.sort() };
}

const namesIn = ({ isOk, output }: ReturnType<typeof tryProgram>): readonly string[] =>
  isOk ? output.split('\0').filter((name) => name !== '') : [];

/** Runs git as the owner of `repository`, because its configuration can name programs. */
function listWithGit(repository: string, words: readonly string[]): readonly string[] {
  const stat = statOf(repository);
  if (stat === undefined) return [];
  return namesIn(tryProgram(['git', `--git-dir=${repository}`, ...words], { uid: stat.uid, gid: stat.gid }));
}

/** The files that pushes bring: those of the last push, or else those of the clone in `folder` that nobody has changed there. */
export function listTracked(folder: string, repository: string): readonly string[] {
  const pushed = listWithGit(repository, ['ls-tree', '-rz', '--name-only', 'main']);
  if (pushed.length > 0) return pushed;
  const list = (...flags: readonly string[]) =>
    listWithGit(join(folder, '.git'), ['-C', folder, 'ls-files', '-z', ...flags]);
  const changed = new Set(list('--modified'));
  return list().filter((path) => !changed.has(path));
}

/** What the app's .gitignore files keep out of its repository, except what a build makes. */
export function listIgnored(folder: string): readonly string[] {
  if (!existsSync(join(folder, '.gitignore'))) return [];
  // The folder need not be a clone, so git gets an empty repository.
  const empty = mkdtempSync(join(tmpdir(), 'limpet-git-'));
  try {
    tryProgram(['git', 'init', '--bare', empty]);
    const words = [`--work-tree=${folder}`, '-C', folder, 'ls-files', '-zoi', '--exclude-standard', '--directory'];
    const paths = listWithGit(empty, words).map((path) => path.replace(/\/$/, ''));
    const isMade = (path: string): boolean => path.split(sep).some((name) => madePattern.test(name));
    return outermost(paths.filter((path) => !isMade(path)));
  } finally {
    rmSync(empty, { recursive: true });
  }
}
