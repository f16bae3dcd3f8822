import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { packageFiles } from '@limpet/cli-base/package-files';
import { isSupported, LimpetError } from '@limpet/core';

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

/** Whether the `session()` and the adapters that the app imports from its copy work inside this command's workers, as those of 3.0.0 do. */
const canRunInOwnWorkers = (app: Installation, own: Installation): boolean =>
  Number.parseInt(app.version, 10) >= 3 && app.contract !== null && app.contract <= (own.contract ?? 0);

/** Whether the workers of the app's copy can talk to this command's supervisor. */
const canProvideWorkers = (app: Installation, own: Installation): boolean =>
  app.preload !== null && app.contract === own.contract && isSupported(app.version);

/**
 * Chooses which copy of Limpet runs in the workers, if the app imports another copy than that of this command. The app's copy comes first,
 * because `session()` and the worker are then the same code. It may lack a worker, though: a build that traces imports (Next, Nitro) copies
 * only the files that the app imports. Throws LIMPET_OTHER_COPY if neither copy will do.
 */
export function chooseInstallation(appFile: string, own: Installation): ChosenInstallation {
  const found = findCopy(appFile);
  if (found === null || found.preload === own.preload) return { preload: null, notice: null };
  const isSameVersion = found.version === own.version;
  if (canProvideWorkers(found, own)) {
    const notice = `the workers run the app's own limpet ${found.version} (${found.folder}); this command is ${own.version}`;
    return { preload: found.preload, notice: isSameVersion ? null : notice };
  }
  if (canRunInOwnWorkers(found, own)) return { preload: null, notice: null };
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
    // A package named limpet that does not export its package.json is an unrelated package.
    if (['MODULE_NOT_FOUND', 'ERR_PACKAGE_PATH_NOT_EXPORTED'].includes(Object(error).code)) return null;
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
