import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { packageFiles } from '@limpet/cli-base/package-files';
import { findUntrusted } from '@limpet/config';
import { attempt, release } from '@limpet/core';
import { tryProgram } from '../machine/machine.ts';
import { commandOfPackage } from './limpet-copy.ts';

/* The Limpet of `npm install -g`, and whether root may run a Limpet. */

const belowPrefix = 'lib/node_modules/limpet';

export const isNewer = (one: string | null, other: string | null): boolean =>
  one !== null && other !== null && one.localeCompare(other, 'en', { numeric: true }) > 0;

/** The version of the package that has this file. */
export function versionOf(command: string): string {
  const manifests = foldersFrom(dirname(command)).map((folder) => join(folder, 'package.json'));
  return String(JSON.parse(readFileSync(manifests.find(existsSync) ?? '', 'utf8')).version);
}

function hasUntrusted(folder: string): boolean {
  const isSuspect = ['(', '-type', 'l', '-o', '!', '-uid', '0', '-o', '-perm', '/022', ')'];
  const { output } = tryProgram(['find', folder, '-name', '.cache', '-prune', '-o', ...isSuspect, '-print0']);
  return output.split('\0').some((path) => path !== '' && findUntrusted(path) !== null);
}

/** Whether another user can change an app's Limpet, or one of the packages beside it. */
export function isExposed(command: string): boolean {
  if (findUntrusted(command) !== null) return true;
  const modules = foldersFrom(realpathSync(command)).findLast((folder) => basename(folder) === 'node_modules');
  return modules !== undefined && hasUntrusted(modules);
}

/** npm's prefix is that of its Node, except in Debian's packages. */
const prefixes = [dirname(dirname(process.execPath)), '/usr/local', '/usr'] as const;

/** The command that `npm install -g` would make for this Node. */
export const expectedGlobalLimpet = (): string => commandOfPackage(join(prefixes[0], belowPrefix));

/** The command of a global install that only root can change, and that is not older than this Limpet. Null if there is none. */
export function findGlobalLimpet(): string | null {
  const isUsable = (folder: string): boolean => {
    const { limpet, version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
    // A global package has its dependencies in its own folder.
    return (
      limpet !== undefined &&
      !isNewer(release.version, version) &&
      findUntrusted(commandOfPackage(folder)) === null &&
      !hasUntrusted(realpathSync(folder))
    );
  };
  const found = prefixes
    .map((prefix) => join(prefix, belowPrefix))
    .find((folder) => attempt(() => isUsable(folder), false));
  return found === undefined ? null : commandOfPackage(found);
}

/**
 * Whether `limpet upgrade` gives this Limpet to a service that has a copy of `version`. A global install is what root has chosen for the
 * machine. Any other may be the launcher's or an app's, which must not take a service back to an older release.
 */
export const replacesCopy = (version: string | null, own = dirname(packageFiles.manifest)): boolean =>
  version === null || own.endsWith(`/${belowPrefix}`) || isNewer(release.version, version);
