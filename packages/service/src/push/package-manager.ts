import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { PackageManifest } from '@limpet/cli-base/app/app-file';

type PackageManager = 'npm' | 'pnpm' | 'yarn';

interface LockFile {
  readonly name: string;
  readonly manager: PackageManager;
}

/** If a project has several of these, the first one counts. */
const lockFiles: readonly LockFile[] = [
  { name: 'package-lock.json', manager: 'npm' },
  { name: 'npm-shrinkwrap.json', manager: 'npm' },
  { name: 'pnpm-lock.yaml', manager: 'pnpm' },
  { name: 'yarn.lock', manager: 'yarn' },
];

export const findLockFile = (folder: string): LockFile | undefined =>
  lockFiles.find(({ name }) => existsSync(join(folder, name)));

/** Without dependencies there is nothing to install, so a project needs no lock file. */
export const hasDependencies = (manifest: PackageManifest): boolean =>
  Object.entries(manifest).some(
    ([key, value]) => /^(?:\w*[dD]ependencies|workspaces)$/.test(key) && Object.keys(value ?? {}).length > 0,
  );

/** The command that installs exactly what the lock file lists. `version` is what the program prints for `--version`. */
export function frozenInstallOf(manager: PackageManager, version: () => string): readonly string[] {
  if (manager === 'npm') return ['npm', 'ci', '--include=dev'];
  // Yarn 1 ignores `--immutable`, and later versions have deprecated `--frozen-lockfile`.
  return [manager, 'install', manager === 'yarn' && !/^1\./m.test(version()) ? '--immutable' : '--frozen-lockfile'];
}

export const describeMissingManager = ({ name, manager }: LockFile): string =>
  `${name} needs ${manager}, which is not in the PATH of pushes. ${manager === 'npm' ? "Install Node's npm" : `Run on the server, as root: npm install -g ${manager}`}`;

export const missingLockFile =
  'package.json has dependencies, but there is no package-lock.json, pnpm-lock.yaml or yarn.lock. Commit the lock file, or set your own build command with --build';
