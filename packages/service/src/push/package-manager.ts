import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type PackageManifest, readManifest } from '@limpet/cli-base/app/app-file';

type PackageManager = 'npm' | 'pnpm' | 'yarn' | 'bun';

/** If a project has several of these and names no package manager, the first one counts. */
const lockFiles: Readonly<Record<string, PackageManager>> = {
  'package-lock.json': 'npm',
  'npm-shrinkwrap.json': 'npm',
  'pnpm-lock.yaml': 'pnpm',
  'yarn.lock': 'yarn',
  'bun.lock': 'bun',
  'bun.lockb': 'bun',
};

export interface LockFile {
  readonly folder: string;
  readonly name: string;
  readonly manager: PackageManager;
  /** The version of the manager that the project needs, or its first numbers. Undefined if any may do. */
  readonly version: string | undefined;
  /** Says why this file counts, if the project has or names another. */
  readonly choice: string | undefined;
}

/** What a push installs and builds. */
interface Project {
  readonly lockFile: LockFile | undefined;
  readonly lacksLockFile: boolean;
  readonly script: { readonly folder: string; readonly line: string } | undefined;
}

/**
 * `folders` are the app's folder and those above it in the repository. The nearest lock file counts, and the nearest build script up to
 * that file. Throws LIMPET_APP_FILE if a package.json is damaged.
 */
export function findProject(folders: readonly string[]): Project {
  const lockFile = folders
    .values()
    .filter((folder) => readManifest(folder) !== null)
    .map(findLockFile)
    .find(Boolean);
  const packages = folders
    .slice(0, lockFile === undefined ? 1 : folders.indexOf(lockFile.folder) + 1)
    .map((folder) => ({ folder, manifest: readManifest(folder) ?? {} }));
  const [script] = packages.flatMap(({ folder, manifest: { scripts } }) =>
    typeof scripts?.build === 'string' ? { folder, line: scripts.build } : [],
  );
  const lacksLockFile = lockFile === undefined && packages.some(({ manifest }) => hasDependencies(manifest));
  return { lockFile, lacksLockFile, script };
}

/** Throws LIMPET_APP_FILE if the folder's package.json is damaged. */
function findLockFile(folder: string): LockFile | undefined {
  const present = Object.entries(lockFiles).filter(([name]) => existsSync(join(folder, name)));
  if (present[0] === undefined) return undefined;
  const named = readNamedManager(readManifest(folder));
  const [name, manager] = present.find(([, one]) => one === named.name) ?? present[0];
  const isNamed = manager === named.name;
  const version = (isNamed ? named.version : undefined) ?? findVersionOfFormat(manager, join(folder, name));
  const others = present.flatMap(([other, one]) => (one === manager ? [] : other)).join(' or ');
  let choice: string | undefined;
  if (named.name !== undefined && !isNamed)
    choice = `Using ${name}. package.json names ${named.name}, but the project has no lock file of ${named.name}.`;
  else if (others !== '' && isNamed) choice = `Using ${name} and not ${others}, because package.json names ${manager}.`;
  else if (others !== '')
    choice = `Using ${name} and not ${others}. To choose another, set packageManager in package.json.`;
  return { folder, name, manager, version, choice };
}

/** A message prints the version in a command for root, so it has only digits and dots. */
function readNamedManager(manifest: PackageManifest | null): { readonly name?: string; readonly version?: string } {
  const [engine] = [manifest?.devEngines?.packageManager].flat();
  const text = String(manifest?.packageManager ?? `${engine?.name}@${engine?.version}`);
  const [, name, major, exact] = /^(npm|pnpm|yarn|bun)(?:@(?:[\^~](\d+)|(\d+(?:\.\d+){0,2}))?|$)/.exec(text) ?? [];
  const version = major ?? exact;
  return { ...(name && { name }), ...(version && { version }) };
}

/** Yarn and pnpm refuse the lock files of their other major versions. */
function findVersionOfFormat(manager: PackageManager, file: string): string | undefined {
  if (manager === 'pnpm') {
    const [, format] = /^lockfileVersion: ['"]?([56])\./m.exec(readFileSync(file, 'utf8')) ?? [];
    return format && (format === '5' ? '7' : '8');
  }
  if (manager !== 'yarn') return undefined;
  const text = readFileSync(file, 'utf8');
  const [, format] = /^__metadata:\s+version: (\d+)/m.exec(text) ?? [];
  if (format === undefined) return text.includes('yarn lockfile v1') ? '1' : undefined;
  return Number(format) <= 4 ? '2' : Number(format) <= 6 ? '3' : '4';
}

/** Without dependencies there is nothing to install, so a project needs no lock file. */
const hasDependencies = (manifest: PackageManifest): boolean =>
  Object.entries(manifest).some(
    ([key, value]) => /^(?:\w*[dD]ependencies|workspaces)$/.test(key) && Object.keys(value ?? {}).length > 0,
  );

/** The command that installs exactly what the lock file lists. `version` gives that of the server's program. */
export function frozenInstallOf(manager: PackageManager, version: () => string | undefined): readonly string[] {
  if (manager === 'npm') return ['npm', 'ci', '--include=dev'];
  // Yarn 1 ignores `--immutable`, and later versions have deprecated `--frozen-lockfile`.
  return [manager, 'install', manager === 'yarn' && !version()?.startsWith('1.') ? '--immutable' : '--frozen-lockfile'];
}

/** Node has no corepack, and npm's package `yarn` ends at version 1. */
function packageOf({ manager, version }: LockFile): string {
  if (version === undefined) return manager;
  if (manager !== 'yarn' || /^[01]\b/.test(version)) return `${manager}@${version}`;
  // That package lacks some patch releases.
  return `@yarnpkg/cli-dist@${version.split('.', 2).join('.')}`;
}

export const describeMissingManager = (lockFile: LockFile): string =>
  `${lockFile.name} needs ${lockFile.manager}, which is not in the PATH of pushes. ${lockFile.manager === 'npm' ? "Install Node's npm" : `Run on the server, as root: npm install -g ${packageOf(lockFile)}`}`;

/** For an install that has failed. Null unless the server has another version than the project needs. npm reads all its lock files. */
export function describeOtherVersion(lockFile: LockFile, present: string | undefined): string | null {
  const { manager, version } = lockFile;
  if (manager === 'npm' || version === undefined) return null;
  if (`${present}.`.startsWith(`${version.split('.', 2).join('.')}.`)) return null;
  // Without --force, npm does not replace a command that another package has installed.
  return `The project needs ${manager} ${version}, but the server has ${present ?? 'another version'}. To replace it for all sites, run on the server, as root: npm install -g --force ${packageOf(lockFile)}`;
}

export const missingLockFile =
  'package.json has dependencies, but there is no package-lock.json, pnpm-lock.yaml, yarn.lock or bun.lock. Commit the lock file, or set your own build command with --build';
