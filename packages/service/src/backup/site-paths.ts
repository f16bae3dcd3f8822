import { existsSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { findUntrusted, parseStaticFolder } from '@limpet/config';
import { attempt } from '@limpet/core';
import { envFilePattern, isInside, listLinks } from '../files/app-files.ts';
import { certbotFolder, certNameOf, liveFolderOf, renewalFileOf, renewalHookOf } from '../https/certbot-files.ts';
import { domainsOf, httpsFolderOf } from '../https/domains.ts';
import { readPresent, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, serviceError } from '../machine/machine.ts';
import { resolveSafely } from '../machine/root-changes.ts';
import { splitValues } from '../plan/flag-lists.ts';
import { digestOf, type InstalledService, stateFolderOf, workingFolderOf } from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import { readSharedList } from '../releases/shared-files.ts';
import { unitFilesOf } from '../systemd/service-files.ts';
import { readRootsFiles } from '../systemd/unit-variables.ts';
import type { StoredPath } from './manifest.ts';

/* The paths of a service's snapshot. Root reads them, and a restore writes them, so only root's record and root's symlinks choose them. */

export interface SitePaths {
  readonly paths: readonly StoredPath[];
  /** What the service needs, and the paths lack. */
  readonly problems: readonly string[];
}

/** The options that name a file which each start reads. */
const fileFlags = [
  '--config',
  '--env-file',
  '--secret-file',
  '--tls-cert',
  '--tls-key',
  '--upstream-ca',
  '--error-pages',
];

/** Throws LIMPET_SERVICE if one of the service's two folders cannot be stored. */
export function findSitePaths(service: InstalledService, account: Account): SitePaths {
  const { name, folder, runDir, writable = [], shared = [], start } = service;
  const [real, state] = [folder, stateFolderOf(name)].map((path) => {
    const found = resolveSafely(path);
    if (found === null || found === '/')
      throw serviceError(`${path} is missing, or another user can change where it leads`);
    return found;
  }) as [string, string];
  const listed = asUser(account, () => attempt(() => readSharedList(state), [])).map(({ path }) => path);
  const data = [...new Set([...writable, ...shared, ...listed])];
  const flagged = [
    ...fileFlags.flatMap((flag) => splitValues(flag, start.flags[flag])),
    ...splitValues('--static', start.flags['--static']).map((text) => parseStaticFolder(text).folder),
  ].map((path) => resolve(folder, path));

  const isUsers = (path: string): boolean =>
    service.user === undefined && statOf(realOf(path) ?? '')?.uid === account.uid;
  const isRootsLink = (path: string): boolean => statOf(path)?.uid === 0 && findUntrusted(dirname(path)) === null;
  const links = listLinks(real)
    .filter((path) => data.includes(path) || envFilePattern.test(basename(path)) || isUsers(join(real, path)))
    .map((path) => join(real, path))
    .filter(isRootsLink);
  // A path in the service's folders is stored with them. If the service could have made it a symlink, root must not follow that.
  const isChosenByRoot = (path: string): boolean =>
    ![folder, real, stateFolderOf(name), state].some((one) => isInside(path, one)) || findUntrusted(path) === null;
  const named = [...links, ...[runDir, ...flagged].filter(isChosenByRoot)];
  const isData = (path: string): boolean =>
    path === runDir ||
    writable.some((one) => join(real, one) === path) ||
    (isUsers(path) && statOf(realOf(path) ?? '')?.isDirectory() === true);

  const paths = mergePaths([
    ...[folder, stateFolderOf(name), ...listRootsOwn(service)].map((path) => ({ path, isOwn: true })),
    ...named.map((path) => ({ path, isOwn: isData(path) })),
    ...[findProjectTop(service), ...listRootsCommon(service)].map((path) => ({ path, isOwn: false })),
  ]);
  const used = [runDir, ...flagged, ...data.map((path) => join(workingFolderOf(service), path))];
  return { paths, problems: asUser(account, () => findUnstored(service, used, paths)) };
}

/** The owner's unit settings, the files of an install that a person has changed, and the certificate. */
function listRootsOwn(service: InstalledService): readonly string[] {
  const { name, digests } = service;
  const units = unitFilesOf(name);
  const isEdited = (path: string): boolean =>
    statOf(path)?.isFile() === true && digestOf(readPresent(path) ?? '') !== digests[path];
  return [
    ...units.map((unit) => `${unit}.d`),
    ...[...units, renewalHookOf(name)].filter(isEdited),
    ...(domainsOf(service).length > 0 ? [httpsFolderOf(name)] : []),
  ];
}

/** The unit's environment files, and all with which certbot renews the certificate without a new order. */
function listRootsCommon(service: InstalledService): readonly string[] {
  const { name } = service;
  const ofCertbot = ['accounts', `archive/${certNameOf(name)}`].map((path) => join(certbotFolder(), path));
  const isRenewed = domainsOf(service).length > 0 && existsSync(renewalFileOf(name));
  return [
    ...Object.keys(readRootsFiles(service)),
    ...(isRenewed ? [...ofCertbot, liveFolderOf(name), renewalFileOf(name)] : []),
  ];
}

/** Resolves the paths, and drops those that are missing or come with another. */
function mergePaths(wanted: readonly Omit<StoredPath, 'aliases'>[]): readonly StoredPath[] {
  const found = wanted.flatMap(({ path: name, isOwn }) => {
    const path = resolveSafely(name);
    return path === null || path === '/' ? [] : { name, path, isOwn };
  });
  const merged = [...Map.groupBy(found, ({ path }) => path)].map(([path, same]) => ({
    path,
    isOwn: same.some(({ isOwn }) => isOwn),
    names: [...new Set(same.map(({ name }) => name))],
  }));
  const kept = merged.filter(
    (one) => !merged.some((outer) => outer !== one && isInside(one.path, outer.path) && (outer.isOwn || !one.isOwn)),
  );
  const comesWithAnother = (name: string): boolean =>
    kept.some(({ path, names }) => name === path || [path, ...names].some((one) => isInside(dirname(name), one)));
  return kept
    .map(({ path, isOwn, names }) => ({ path, isOwn, aliases: names.filter((name) => !comesWithAnother(name)) }))
    .sort((one, other) => (one.path < other.path ? -1 : 1));
}

/** Call it as the service's user. */
const findUnstored = ({ name, folder }: InstalledService, used: readonly string[], paths: readonly StoredPath[]) =>
  used.flatMap((path) => {
    const real = realOf(path);
    if (real === null || paths.some((one) => isInside(real, one.path))) return [];
    return `${path} leads to ${real}, which is outside the folders of ${name}. Limpet follows only symlinks that root has made in ${folder}`;
  });
