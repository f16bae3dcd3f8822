import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { LimpetError } from '@limpet/core';
import { packageFiles } from '../package-files.ts';

/** One installed copy of the package. */
export interface Installation {
  readonly folder: string;
  readonly version: string;
  /** Workers and supervisors with the same number are compatible. Null if the package states none. */
  readonly contract: number | null;
  /** The worker's preload file. */
  readonly preload: string | null;
}

export interface ChosenInstallation {
  /** The preload file of the app's installation, or null to use the command's own. */
  readonly preload: string | null;
  /** One line for the operator when the versions differ. */
  readonly notice: string | null;
}

export const ownInstallation = (): Installation => readCopy(packageFiles.manifest);

/** From this contract on, `session()` and the adapters of a copy work in the workers of every other copy with the same version. */
const sharedRuntimeContract = 2;
/** Earlier versions whose `session()` and adapters work in this version's workers. */
const sharedRuntimeVersions: readonly string[] = ['0.1.0', '0.2.0', '0.3.0'];

/**
 * Workers use the installation that the app imports, so that `session()` and the worker runtime are the same code. They use this command's
 * own if the app's has another contract, or no preload: a build that traces imports (Next, Nitro) copies only the files that the app
 * imports. Throws LIMPET_OTHER_COPY if neither works.
 */
export function chooseInstallation(appFile: string, own: Installation): ChosenInstallation {
  const found = findCopy(appFile);
  if (found === null || found.preload === own.preload) return { preload: null, notice: null };
  const isSameVersion = found.version === own.version;
  if (found.contract === own.contract && found.preload !== null) {
    const notice = `the workers run the app's own limpet ${found.version} (${found.folder}); this command is ${own.version}`;
    return { preload: found.preload, notice: isSameVersion ? null : notice };
  }
  const contract = found.contract ?? 0;
  const isShared = isSameVersion || sharedRuntimeVersions.includes(found.version);
  if (isShared && contract >= sharedRuntimeContract && contract <= (own.contract ?? 0))
    return { preload: null, notice: null };
  const versionOf = (copy: Installation): string =>
    isSameVersion ? `${copy.version}, internal protocol ${copy.contract ?? 'unknown'}` : copy.version;
  throw new LimpetError('LIMPET_OTHER_COPY', {
    app: found.folder,
    appVersion: versionOf(found),
    own: own.folder,
    ownVersion: versionOf(own),
  });
}

function findCopy(appFile: string): Installation | null {
  // Node resolves imports from the target of a symbolic link.
  const require = createRequire(realpathSync(appFile));
  try {
    return readCopy(require.resolve('limpet/package.json'));
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'MODULE_NOT_FOUND') return null;
    // A package named limpet that does not export its package.json is an unrelated package.
    if (error instanceof Error && 'code' in error && error.code === 'ERR_PACKAGE_PATH_NOT_EXPORTED') return null;
    throw error;
  }
}

function readCopy(path: string): Installation {
  const folder = dirname(realpathSync(path));
  const found = JSON.parse(readFileSync(path, 'utf8'));
  const preload = found.exports?.['./preload']?.default;
  const file = typeof preload === 'string' ? join(folder, preload) : null;
  return {
    folder,
    version: String(found.version ?? '0.0.0'),
    contract: typeof found.limpet?.contract === 'number' ? found.limpet.contract : null,
    preload: file !== null && existsSync(file) ? realpathSync(file) : null,
  };
}
