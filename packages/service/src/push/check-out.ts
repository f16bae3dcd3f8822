import { isInside } from '../app-files.ts';
import { readSharedList } from '../shared-files.ts';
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
  const isOwn = (path: string): boolean => !shared.some((one) => isInside(path, one.path));
  const isWanted = (path: string): boolean => !build.skipsSubmodules && isOwn(path);
  try {
    const missing = await checkOutSubmodules({ repository, commit, isWanted, say }, release);
    const [empty, pointers] = [missing.emptySubmodules.filter(isOwn), missing.lfsPointers.filter(isOwn)];
    if (empty.length > 0) say(`These submodules stay empty: ${formatNames(empty)}.`);
    if (pointers.length > 0)
      say(
        `warning: a push includes only the Git LFS pointers for these files: ${formatNames(pointers)}. Unless the build fetches them, commit them as ordinary files.`,
      );
    return true;
  } catch (error) {
    if (!(error instanceof SubmoduleError)) throw error;
    say(`Nothing was deployed: ${error.message}`);
    say(`To leave all submodules empty instead, ${adviseFlag(site, '--no-submodules')}`);
    return false;
  }
}
