import { accessSync, constants, statSync } from 'node:fs';
import { basename, join } from 'node:path';
import { findUntrusted } from '@limpet/config';
import { attempt, printable } from '@limpet/core';
import { isInside, namesMax, walk } from '../files/app-files.ts';
import { readPresent, realOf } from '../machine/changes.ts';
import type { InstalledService } from '../records/installed-services.ts';
import { isLeftOut, type LeftOut } from './left-out.ts';

/* Finds what a service needs, and its snapshot lacks. The site can choose all of it, so call it as the service's user, and store none of it. */

/** These have nothing that a restore needs. */
const transientFolders = ['/dev', '/proc', '/run', '/sys', '/tmp', '/var/cache', '/var/log', '/var/tmp'];
/** A service that runs as root owns these too. */
const systemFolders = ['/etc', '/usr'];

const isInAny = (path: string, folders: readonly string[]): boolean => folders.some((one) => isInside(path, one));

/** The symlinks that lead out of `roots`, to a folder that this process's user owns or can write. Those of packages lead to code. */
export function findDataLinks(roots: readonly string[], leftOut: readonly LeftOut[]): readonly string[] {
  const uid = process.getuid?.();
  const ignored = [...roots, ...transientFolders, ...(uid === 0 ? systemFolders : [])];
  const leadsToData = (link: string): boolean => {
    const stat = statSync(link);
    if (!stat.isDirectory() || isInAny(realOf(link) ?? link, ignored)) return false;
    return stat.uid === uid || accessSync(link, constants.W_OK) === undefined;
  };
  const links: string[] = [];
  for (const root of roots)
    walk(root, (below, _, isLink) => {
      const path = join(root, below);
      if (isLeftOut(leftOut, path) || basename(path) === 'node_modules') return false;
      if (isLink && attempt(() => leadsToData(path), false)) links.push(path);
      return true;
    });
  return links;
}

/** What `limpet deploy` has named, and each start uses. */
function readDeployedFiles(runDir: string): readonly string[] {
  const { isDeployed, versions } = JSON.parse(readPresent(join(runDir, 'wishes.json')) ?? '');
  const { file, envFiles = [] } = versions[0].program;
  return isDeployed ? [file, ...envFiles] : [];
}

/** As sentences. `used` has the paths that the service's settings name, and `links` those from `findDataLinks`. */
export function findUnstored(
  { name, folder, runDir, user }: InstalledService,
  roots: readonly string[],
  { used, links }: Record<'used' | 'links', readonly string[]>,
): readonly string[] {
  const deployed: readonly string[] = attempt(() => readDeployedFiles(runDir), []);
  const adviseOn = (path: string, real: string): string => {
    if (deployed.includes(path)) return `copy that version into ${folder}, and deploy it from there`;
    if (real === path) return `move it into ${folder}, or name it in a flag of the service`;
    const isLinkFollowed =
      user === undefined &&
      findUntrusted(folder) === null &&
      attempt(() => statSync(real).uid, 0) === process.geteuid?.();
    return isLinkFollowed
      ? `link to it as root in ${folder}`
      : 'replace the symlink with what it leads to, or with a bind mount of that';
  };
  const problems = new Map<string, string>();
  for (const path of [...deployed, ...links, ...used]) {
    const real = realOf(path);
    if (real === null || isInAny(real, roots) || problems.has(real)) continue;
    const what = real === path ? path : `${path} leads to ${real}, which`;
    problems.set(
      real,
      printable(`${what} is outside the folders of ${name}. To have it stored, ${adviseOn(path, real)}`),
    );
  }
  return [...problems.values()].slice(0, namesMax);
}
