import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename, dirname, extname, isAbsolute, join, relative, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { attempt, LimpetError, suggest } from '@limpet/core';

export interface AppFile {
  /** The absolute path passed to node. */
  readonly file: string;
  /** Arguments that load the project's tsx or ts-node, if the file needs it. */
  readonly nodeArgs: readonly string[];
}

/** The fields of a package.json that a start reads. They are not validated. */
export interface PackageManifest {
  readonly name?: unknown;
  readonly version?: unknown;
  readonly type?: unknown;
  readonly main?: unknown;
  readonly scripts?: Readonly<Record<string, unknown>>;
  readonly config?: Readonly<Record<string, unknown>>;
  readonly dependencies?: Readonly<Record<string, unknown>>;
  readonly devDependencies?: Readonly<Record<string, unknown>>;
  readonly packageManager?: unknown;
  readonly devEngines?: { readonly packageManager?: DevEngine | readonly DevEngine[] };
}

interface DevEngine {
  readonly name?: unknown;
  readonly version?: unknown;
}

const typescriptEndings = new Set(['.ts', '.mts', '.cts', '.tsx']);
/** Node's type stripping does not support JSX. */
const neverNative = new Set(['.tsx']);
const indexNames = ['index.js', 'index.mjs', 'index.cjs', 'index.ts', 'index.mts'];
const endings = ['.js', '.mjs', '.cjs', '.ts', '.mts', '.cts'];
const topLevelAwaitPattern = /^(?:(?:export )?(?:const|let|var) .*= |for )?await /m;

/**
 * The file that `limpet start <written>` runs: a file, a name without its ending, or a folder with a package.json.
 * `native`: whether this node runs TypeScript itself. Throws LIMPET_APP_FILE or LIMPET_APP_TYPESCRIPT.
 */
export function resolveAppFile(
  written: string,
  folder: string,
  native: boolean = Boolean(process.features.typescript),
): AppFile {
  const file = findFile(written, folder);
  const ending = extname(file);
  if (!typescriptEndings.has(ending)) return { file, nodeArgs: [] };
  const tsx = findTsx(file);
  if (native && !neverNative.has(ending) && (tsx === null || !isForTsx(file))) return { file, nodeArgs: [] };
  if (tsx !== null) return { file, nodeArgs: ['--import', tsx] };
  const tsNode = findModule(file, 'ts-node/register');
  if (tsNode !== null) return { file, nodeArgs: ['--require', tsNode] };
  throw new LimpetError('LIMPET_APP_TYPESCRIPT', { file: shown(file), node: process.version });
}

/**
 * tsx runs all that Node's type stripping runs, and enums and imports without an ending too. The exception is a `.ts` file in a package
 * without a `type`: tsx takes it for CommonJS, which has no top-level await.
 */
function isForTsx(file: string): boolean {
  const folder = findPackageFolder(dirname(file));
  const { type, dependencies, devDependencies } = (folder === null ? null : readManifest(folder)) ?? {};
  if (extname(file) !== '.ts' || type !== undefined) return true;
  return 'tsx' in { ...dependencies, ...devDependencies } && !topLevelAwaitPattern.test(readFileSync(file, 'utf8'));
}

/** Finds the file as node does. Throws LIMPET_APP_FILE. */
export function findFile(written: string, folder: string): string {
  const path = resolve(folder, written);
  if (!existsSync(path)) {
    const withEnding = endings.map((ending) => path + ending).find(isFile);
    if (withEnding !== undefined) return withEnding;
    throw refuse(written, `there is no such file${nearby(path)}`);
  }
  if (isFile(path)) return path;
  if (!statSync(path).isDirectory()) throw refuse(written, 'it is neither a file nor a folder');
  const main = readManifest(path)?.main;
  if (typeof main === 'string' && main !== '') {
    const found = [
      join(path, main),
      ...endings.map((ending) => join(path, main + ending)),
      ...indexesOf(join(path, main)),
    ];
    const file = found.find(isFile);
    if (file === undefined)
      throw refuse(written, `its package.json names "${main}" as main, which does not exist (is it built?)`);
    return file;
  }
  const index = indexesOf(path).find(isFile);
  if (index === undefined)
    throw refuse(written, 'it is a folder without a "main" in a package.json and without an index.js');
  return index;
}

export const isFile = (path: string): boolean => existsSync(path) && statSync(path).isFile();
const indexesOf = (folder: string): readonly string[] => indexNames.map((name) => join(folder, name));

/** The folder and all folders above it. */
export const foldersFrom = (folder: string): readonly string[] =>
  folder === dirname(folder) ? [folder] : [folder, ...foldersFrom(dirname(folder))];

/** What runs a file of another language, by its ending. */
export const interpreters: Readonly<Record<string, readonly string[]>> = {
  '.sh': ['sh'],
  '.py': ['python3'],
  '.rb': ['ruby'],
  '.php': ['php'],
  '.pl': ['perl'],
  '.jar': ['java', '-jar'],
};

export const findPackageFolder = (from: string): string | null =>
  foldersFrom(from).find((folder) => isFile(join(folder, 'package.json'))) ?? null;

/** Null if the folder has no package.json. Throws LIMPET_APP_FILE. */
export function readManifest(folder: string): PackageManifest | null {
  const path = join(folder, 'package.json');
  if (!existsSync(path)) return null;
  try {
    return Object(JSON.parse(new TextDecoder().decode(readFileSync(path))));
  } catch (error) {
    throw refuse(folder, `its package.json cannot be read: ${error instanceof Error ? error.message : error}`);
  }
}

/** Suggests a similar file name from the same folder. */
function nearby(path: string): string {
  const folder = dirname(path);
  if (!existsSync(folder)) return ` (nor the folder ${folder})`;
  const names = readdirSync(folder).filter((name) => endings.includes(extname(name)));
  const name = basename(path);
  const stem = basename(name, extname(name));
  const suggestion = names.find((one) => basename(one, extname(one)) === stem) ?? suggest(name, names);
  return suggestion === null ? '' : `: did you mean ${shown(join(folder, suggestion))}?`;
}

/** Relative to the working directory, if it is inside it. */
export function shown(path: string): string {
  const short = relative(process.cwd(), path);
  return short.startsWith('..') || isAbsolute(short) ? path : short;
}

/** The tsx that `file` can import, as a URL that `--import` takes wherever the process is started. */
export function findTsx(file: string): string | null {
  const path = findModule(file, 'tsx');
  return path === null ? null : pathToFileURL(path).href;
}

const findModule = (file: string, name: string): string | null =>
  attempt(() => createRequire(file).resolve(name), null);

export const refuse = (file: string, why: string): LimpetError => new LimpetError('LIMPET_APP_FILE', { file, why });
