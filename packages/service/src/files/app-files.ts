import { type Dirent, existsSync, mkdtempDisposableSync, readdirSync, type Stats } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, relative, sep } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { findUntrusted } from '@limpet/config';
import { printable } from '@limpet/core';
import { statOf } from '../machine/changes.ts';
import { accountOf, asUser, isRoot, tryProgram } from '../machine/machine.ts';
import {
  dataFolderPattern,
  isDatabaseFile,
  isDatabaseFolder,
  isOutputFolder,
  isUploadFolder,
  looksLikeSqlite,
  plainUploadsPattern,
  readHead,
  sourcePattern,
} from './file-kinds.ts';
import { isNextOutput } from './next-output.ts';

/* Finds the files in an app's folder that belong to the installation, and not to the code. All paths are relative to that folder. */

/** What the command line and the settings say about the app's files. */
export interface NamedFiles {
  /** From `--shared`, relative to the app's folder. */
  readonly shared: readonly string[];
  /** The files in the app's folder that Limpet reads at each start, relative to it. */
  readonly inside: readonly string[];
  /** The same for other places, if a flag names them. Absolute. */
  readonly outside: readonly string[];
  /** The same for other places, whatever names them. The app may have chosen these, so root changes nothing about them. */
  readonly allOutside: readonly string[];
  /** The files of `--env-file`, wherever they are. Absolute. */
  readonly envFiles: readonly string[];
  /** The folders of `--static` in the app's folder, relative to it. */
  readonly served: readonly string[];
  /** `isConfirmed`: the app cannot have chosen this path. */
  readonly secretFile: { readonly path: string; readonly isConfirmed: boolean } | null;
}

export const namesMax = 8;

export const listed = (paths: readonly string[]): string =>
  printable(paths.slice(0, namesMax).join(', ')) +
  (paths.length > namesMax ? ` and ${paths.length - namesMax} more` : '');

export const envFilePattern = /^(?:\.env(?:\.(?!.*(?:example|sample|template|dist|defaults)$).+)?|.+\.env)$/i;
/** Deep enough for `apps/web/public/uploads`. */
const depthMax = 4;
/** A repository's settings can make git wait for ever. */
const gitTimeoutMs = 60_000;

/** SQLite keeps a part of a database in files with these endings, beside the main file. */
export const sqliteEndings: readonly string[] = ['-wal', '-shm', '-journal'];
export const withSqliteParts = (path: string): readonly string[] => [path, ...sqliteEndings.map((end) => path + end)];

export const isInside = (path: string, folder: string): boolean => (path + sep).startsWith(folder + sep);

/** Null if `path` is not below `folder`. */
export function pathBelow(folder: string, path: string): string | null {
  const inside = relative(folder, path);
  return inside === '' || inside.split(sep)[0] === '..' ? null : inside;
}

/** Sorted, and without the paths that are inside others. */
export const outermost = (paths: readonly string[]): readonly string[] =>
  [...new Set(paths)].filter((path) => !paths.some((other) => other !== path && isInside(path, other))).sort();

/** Whether the install passes over what has this name. A push still looks for data in it. */
const isSkipped = (name: string): boolean =>
  isOutputFolder(name) || ['.git', '.limpet', '.cache'].includes(name) || name.includes('-by-limpet');

const isPublicFile = (stat: Stats | undefined): boolean => stat?.isFile() === true && (stat.mode & 0o4) !== 0;

/** A file such as .gitkeep or README.md may only be there so that its folder exists. */
export const isPlaceholder = (path: string): boolean => /^(?:\.|readme\b)/i.test(basename(path));

function listFolder(folder: string): readonly Dirent[] {
  try {
    // What is in a folder that this user cannot enter has no use either.
    statOf(`${folder}/.`);
    return readdirSync(folder, { withFileTypes: true });
  } catch (error) {
    if (/^(?:EACCES|ENOENT|ENOTDIR)$/.test((error as NodeJS.ErrnoException).code ?? '')) return [];
    throw error;
  }
}

/** Calls `visit` for each path below `root`, and enters a folder if it returns true. It follows no link, and skips closed folders. */
export function walk(
  root: string,
  visit: (path: string, isFolder: boolean, isLink: boolean) => boolean,
  from = '',
): void {
  for (const entry of listFolder(join(root, from))) {
    const path = join(from, entry.name);
    if (visit(path, entry.isDirectory(), entry.isSymbolicLink()) && entry.isDirectory()) walk(root, visit, path);
  }
}

/** The links below `root`, except those of packages and of git. */
export function listLinks(root: string): readonly string[] {
  const links: string[] = [];
  walk(root, (path, _, isLink) => {
    if (isLink) links.push(path);
    return !/^(?:node_modules|\.git)$/.test(basename(path));
  });
  return links;
}

/** Whether a path below the folder passes the test. */
function hasPath(folder: string, test: (path: string) => boolean): boolean {
  let isFound = false;
  walk(folder, (path) => {
    isFound ||= test(path);
    return !isFound;
  });
  return isFound;
}

const hasSource = (folder: string): boolean => hasPath(folder, (path) => sourcePattern.test(path));

/** Files from which tools such as make and docker run commands. */
const recipePattern = /^(?:(?:gnu)?makefile|justfile|dockerfile|(?:docker-)?compose\.ya?ml|\.npmrc|\.envrc)$|\.sh$/i;

/** Whether the file, or one in the folder, is a script, a module or a tool's recipe. */
export function hasProgram(place: string): boolean {
  const isProgram = (file: string): boolean =>
    sourcePattern.test(file) ||
    recipePattern.test(basename(file)) ||
    (statOf(file)?.isFile() === true && readHead(file).startsWith('#!'));
  return isProgram(place) || hasPath(place, (path) => isProgram(join(place, path)));
}

/** Whether it is known that git does not track a file, or the files of a folder. */
type IsOutsideGit = (path: string) => boolean;

/** Whether git ignores all that a folder has. */
type IsIgnored = (folder: string) => boolean;

/** Users may upload scripts to public/uploads, but src/uploads has the code that takes them. */
function isServedUploadFolder(path: string): boolean {
  const above = dirname(path);
  return (above === '.' || /(?:public|static)$/.test(above)) && plainUploadsPattern.test(basename(path));
}

/** Whether the folder's name or its files suggest uploads or a database. */
function looksLikeData(root: string, path: string, isIgnored: IsIgnored): boolean {
  const [name, above, whole] = [basename(path), dirname(path), join(root, path)];
  const isAtTop = above === '.';
  // A build may fill an ignored folder such as public, also with avatars or a page called photo-upload. Sharing would freeze these.
  if (isUploadFolder(whole) && (isAtTop || plainUploadsPattern.test(name) || !isIgnored(above))) return true;
  // Further down, a name such as db or files is more often a part of the code.
  return isDatabaseFolder(whole) || (isAtTop && dataFolderPattern.test(name));
}

/**
 * Whether the app writes its data into this folder. A served folder called uploads counts unless git tracks code in it. Any other that looks
 * like data counts only if it has no code, and git tracks nothing in it.
 */
function isDataFolder(
  root: string,
  path: string,
  tracked: readonly string[],
  isOutsideGit: IsOutsideGit,
  isIgnored: IsIgnored,
): boolean {
  if (isServedUploadFolder(path)) return !tracked.some((file) => isInside(file, path) && sourcePattern.test(file));
  if (!looksLikeData(root, path, isIgnored)) return false;
  return !tracked.some((file) => isInside(file, path)) && !hasSource(join(root, path)) && isOutsideGit(path);
}

interface FoundFiles {
  /** What the app writes: uploads, databases and the like. */
  readonly data: readonly string[];
  readonly envFiles: readonly string[];
}

/** `tracked` are the files of the app's repository, as far as they are known. */
export function findOwnFiles(
  root: string,
  tracked: readonly string[],
  isOutsideGit: IsOutsideGit = () => true,
  isIgnored: IsIgnored = () => false,
): FoundFiles {
  const [data, envFiles]: [string[], string[]] = [[], []];
  const content = tracked.filter((path) => !isPlaceholder(path));
  walk(root, (path, isFolder) => {
    const [name, whole, depth] = [basename(path), join(root, path), path.split(sep).length];
    if (isSkipped(name) || (isFolder && isNextOutput(root, path))) return false;
    if (isFolder) {
      const isData = isDataFolder(root, path, content, isOutsideGit, isIgnored);
      if (isData) data.push(path);
      return !isData && depth < depthMax;
    }
    const stat = statOf(whole);
    if (envFilePattern.test(name)) envFiles.push(path);
    else if (stat?.isSymbolicLink() && plainUploadsPattern.test(name)) data.push(path);
    else if (looksLikeSqlite(whole)) data.push(path);
    // A db.json or a database.yml may be a fixture if git tracks it, or hold a password if it is private.
    else if (isDatabaseFile(whole) && isPublicFile(stat) && !tracked.includes(path) && isOutsideGit(path))
      data.push(path);
    return false;
  });
  return { data: data.sort(), envFiles: envFiles.sort() };
}

const namesIn = ({ isOk, output }: ReturnType<typeof tryProgram>): readonly string[] =>
  isOk ? output.split('\0').filter((name) => name !== '') : [];

/** The files that the last push has in the app's folder. Call it as the service's user. */
export function listPushed(repository: string, appDir = ''): readonly string[] {
  const git = ['git', `--git-dir=${repository}`, 'ls-tree', '-rz', '--name-only', `main:${appDir}`];
  return namesIn(tryProgram(git, { timeout: gitTimeoutMs }));
}

/** The names that git lists in the clone at `top`, or null if it cannot. Root runs git as the clone's owner, whose settings can name programs. */
export function askClone(top: string, words: readonly string[]): readonly string[] | null {
  const repository = join(top, '.git');
  const uid = statOf(repository)?.uid;
  if (uid === undefined || (uid === 0 && findUntrusted(join(repository, 'config')) !== null)) return null;
  const git = ['git', `--git-dir=${repository}`, '--literal-pathspecs', '-C', top, ...words];
  const result = asUser(uid === 0 || !isRoot() ? null : accountOf(uid), () =>
    tryProgram(git, { timeout: gitTimeoutMs }),
  );
  return result.isOk ? namesIn(result) : null;
}

/** The files in `folder` that the clone at `top` tracks, and that nobody has changed there. */
export function listCloned(folder: string, top: string): readonly string[] {
  const list = (...flags: readonly string[]) =>
    askClone(top, [`--work-tree=${top}`, '-C', folder, 'ls-files', '-z', ...flags]) ?? [];
  const changed = new Set(list('--modified'));
  return list().filter((path) => !changed.has(path));
}

/** Asks git about the .gitignore files of a folder, up to `top`. That need not be a clone, so git gets an empty repository. */
function askGitIgnore(folder: string, top: string, words: readonly string[], input = ''): readonly string[] {
  if (!foldersFrom(folder).some((one) => isInside(one, top) && existsSync(join(one, '.gitignore')))) return [];
  using empty = mkdtempDisposableSync(join(tmpdir(), 'limpet-git-'));
  tryProgram(['git', 'init', '--bare', empty.path]);
  const git = ['git', `--git-dir=${empty.path}`, `--work-tree=${top}`, '-C', folder];
  return namesIn(tryProgram([...git, ...words], { input, timeout: gitTimeoutMs }));
}

/** What the app's .gitignore files keep out of its repository, except what a build makes. */
export function listIgnored(folder: string, top: string): readonly string[] {
  const paths = askGitIgnore(folder, top, ['ls-files', '-zoi', '--exclude-standard', '--directory']);
  return outermost(paths.map((path) => path.replace(/\/$/, '')).filter((path) => !path.split(sep).some(isSkipped)));
}

/** Whether git would ignore a new file of any name in the folder `path`. */
export const ignoresContent = (folder: string, path: string, top = folder): boolean =>
  askGitIgnore(folder, top, ['check-ignore', '-z', '--stdin'], join(path, 'any')).length > 0;

/** Whether a folder between `root` and the last name of `path` is a link. */
export function hasLinkAbove(root: string, path: string): boolean {
  const above = dirname(path);
  return above !== '.' && (hasLinkAbove(root, above) || statOf(join(root, above))?.isSymbolicLink() === true);
}
