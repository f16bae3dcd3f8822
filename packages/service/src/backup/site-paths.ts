import { existsSync, readlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, resolve, sep } from 'node:path';
import { findUntrusted, flagOf, parseStaticFolder } from '@limpet/config';
import { attempt } from '@limpet/core';
import { envFilePattern, isInside, listLinks } from '../files/app-files.ts';
import { certbotFolder, certNameOf, liveFolderOf, renewalFileOf, renewalHookOf } from '../https/certbot-files.ts';
import { domainsOf, httpsFolderOf } from '../https/domains.ts';
import { limited } from '../install/ask-limpet.ts';
import { readPresent, realOf, statOf } from '../machine/changes.ts';
import { type Account, asUser, serviceError, tryProgramAs } from '../machine/machine.ts';
import { resolveSafely } from '../machine/root-changes.ts';
import { splitValues } from '../plan/flag-lists.ts';
import {
  digestOf,
  type InstalledService,
  startArguments,
  stateFolderOf,
  workingFolderOf,
} from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import { readSharedList } from '../releases/shared-files.ts';
import { unitFilesOf } from '../systemd/service-files.ts';
import { readRootsFiles } from '../systemd/unit-variables.ts';
import { parseResult } from '../target/run-as-user.ts';
import type { StoredPath } from './manifest.ts';

/* The paths of a service's snapshot. Root reads them, and a restore writes them, so only root's record and root's symlinks choose them. */

interface SitePaths {
  readonly paths: readonly StoredPath[];
  /** What the service's settings name. The site can choose some of these, so they only show what the paths lack. */
  readonly used: readonly string[];
}

/** The options that name what each start reads. */
const fileOptions = [
  'config',
  'envFile',
  'secretFile',
  'tlsCert',
  'tlsKey',
  'upstreamCa',
  'errorPages',
  'static',
] as const;

/** As many as Linux follows in one path. */
const linksMax = 40;

const listNamedFiles = (valuesOf: (option: (typeof fileOptions)[number]) => readonly string[]): readonly string[] =>
  fileOptions.flatMap((option) =>
    valuesOf(option).map((text) => (option === 'static' ? parseStaticFolder(text).folder : text)),
  );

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
  const flagged = listNamedFiles((option) => splitValues(flagOf(option), start.flags[flagOf(option)]));

  const isUsers = (path: string): boolean =>
    service.user === undefined && statOf(realOf(path) ?? '')?.uid === account.uid;
  const isRootsLink = (path: string): boolean => statOf(path)?.uid === 0 && findUntrusted(dirname(path)) === null;
  const links = listLinks(real)
    .filter((path) => data.includes(path) || envFilePattern.test(basename(path)) || isUsers(join(real, path)))
    .map((path) => join(real, path))
    .filter(isRootsLink);
  const named = [...links, runDir, ...flagged.map((path) => resolve(folder, path))];
  const isData = (path: string): boolean =>
    path === runDir ||
    writable.some((one) => join(real, one) === path) ||
    (isUsers(path) && statOf(realOf(path) ?? '')?.isDirectory() === true);

  const paths = mergePaths([
    { name: folder, path: real, isOwn: true },
    { name: stateFolderOf(name), path: state, isOwn: true },
    ...listRootsOwn(service).flatMap((path) => follow(path, true)),
    ...named.flatMap((path) => follow(path, isData(path))),
    ...[findProjectTop(service), ...listRootsCommon(service)].flatMap((path) => follow(path, false)),
  ]);
  const used = [
    runDir,
    ...readUsedFiles(service, account),
    ...data.map((path) => join(workingFolderOf(service), path)),
  ];
  return { paths, used };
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

/** The files that a start reads, also those of the configuration file. The site can choose these, so they only show what a snapshot lacks. */
function readUsedFiles(service: InstalledService, account: Account): readonly string[] {
  const { node, command, runDir, start } = service;
  const cwd = workingFolderOf(service);
  const words = [node, '--', command, 'check', '--json', ...startArguments({ start: { ...start, rest: [] } })];
  const { output } = tryProgramAs(account, words, { cwd, env: { LIMPET_RUN_DIR: runDir, PWD: cwd }, ...limited });
  return attempt(() => {
    const { settings } = parseResult(output);
    return listNamedFiles((option) => [settings[option] ?? []].flat()).map((path) => resolve(cwd, path));
  }, []);
}

interface FoundPath extends Omit<StoredPath, 'aliases'> {
  /** With its symlinks. */
  readonly name: string;
}

/** Nothing if the path is missing, or if a symlink on the way is not root's. */
function follow(name: string, isOwn: boolean): readonly FoundPath[] {
  const rest = name.split(sep);
  let [path, links]: [string, number] = [sep, 0];
  for (let next = rest.shift(); next !== undefined; next = rest.shift()) {
    const entry = join(path, next);
    const stat = statOf(entry);
    if (stat === undefined || (stat.isSymbolicLink() && (stat.uid !== 0 || ++links > linksMax))) return [];
    const target = stat.isSymbolicLink() ? readlinkSync(entry) : null;
    if (target === null) path = entry;
    else if (isAbsolute(target)) path = sep;
    rest.unshift(...(target?.split(sep) ?? []));
  }
  // The site may have moved a symlink of root's, or swapped one meanwhile. That can lead only to the site's own files.
  return path !== sep && resolveSafely(name) === path ? [{ name, path, isOwn }] : [];
}

/** Drops the paths that come with another. */
function mergePaths(found: readonly FoundPath[]): readonly StoredPath[] {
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
