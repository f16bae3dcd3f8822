import { join } from 'node:path';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { printable } from '@limpet/core';
import { isInside } from '../files/app-files.ts';
import { realOf, statOf } from '../machine/changes.ts';
import { fromAppDir } from '../releases/release-record.ts';
import { readSharedList } from '../releases/shared-files.ts';
import { adviseFlag, type BuildRequest } from './build.ts';
import { formatNames } from './data-check.ts';
import type { GitRepository } from './repository.ts';
import { checkOutSubmodules, SubmoduleError } from './submodules.ts';

/** Writes the files of the commit and of its submodules into the release, and names what git does not bring. Returns whether that has worked. */
export async function checkOut(
  { site, repository, commit, build, say }: BuildRequest & { readonly repository: GitRepository },
  release: string,
): Promise<boolean> {
  repository.extract(commit, release);
  const shared = readSharedList(site.folder).filter(({ isFallback }) => !isFallback);
  const isOwn = (path: string): boolean => !shared.some((one) => isInside(fromAppDir(site.appDir, path), one.path));
  const isWanted = (path: string): boolean => !build.skipsSubmodules && isOwn(path);
  try {
    const missing = await checkOutSubmodules({ repository, commit, isWanted, say }, release);
    const [empty, pointers] = [missing.emptySubmodules.filter(isOwn), missing.lfsPointers.filter(isOwn)];
    if (empty.length > 0) say(`These submodules stay empty: ${formatNames(empty)}.`);
    if (pointers.length > 0)
      say(
        `warning: a push includes only the Git LFS pointers for these files: ${formatNames(pointers)}. Unless the build fetches them, commit them as ordinary files.`,
      );
  } catch (error) {
    if (!(error instanceof SubmoduleError)) throw error;
    say(`Nothing was deployed: ${error.message}`);
    say(`To leave all submodules empty instead, ${adviseFlag(site, '--no-submodules')}`);
    return false;
  }
  if (hasFolder(release, site.appDir)) return true;
  say(
    `Nothing was deployed: the commit has no folder ${site.appDir}. If the app is somewhere else, ${adviseFlag(site, '--app-dir <its path, or . for the top>')}`,
  );
  return false;
}

/** A symlink does not count, because the supervisor would take it for the one that switches releases. */
function hasFolder(release: string, path: string): boolean {
  const folder = join(realOf(release) ?? release, path);
  return realOf(folder) === folder && statOf(folder)?.isDirectory() === true;
}

/** For a release that cannot start. The service may have been installed in a copy of a subfolder, whose place Limpet could not see. */
export function suggestAppDir({ site, say }: BuildRequest, release: string): void {
  const names = site.appDir === '' ? (site.service?.folder.split('/').slice(1) ?? []) : [];
  const found = names.map((_, at) => names.slice(at).join('/')).find((path) => hasFolder(release, path));
  if (found === undefined) return;
  say(
    printable(
      `If the app is in the repository's folder ${found}, ${adviseFlag(site, formatCommand(['--app-dir', found]))}`,
    ),
  );
}
