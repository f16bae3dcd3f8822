import { statSync } from 'node:fs';
import { join } from 'node:path';
import { findOwnFiles, isInside } from '../files/app-files.ts';
import { realOf } from '../machine/changes.ts';
import { readServices, stateFolderOf, workingFolderOf } from '../records/installed-services.ts';
import { readSharedList } from './shared-files.ts';

/**
 * Where the app of a service may store what its visitors upload. Call it as the service's user. `name` is undefined outside a service.
 * `served` has the folders of `--static`.
 */
export function findWritablePaths(
  name: string | undefined,
  served: readonly string[],
  hasApp: boolean,
): readonly string[] {
  const service = name === undefined ? undefined : readServices().find((one) => one.name === name);
  if (service === undefined) return [];
  const [state, working] = [stateFolderOf(service.name), workingFolderOf(service)];
  const isOwn = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.uid === process.geteuid?.();
  const isBelow = (folder: string, path: string): boolean => isInside(realOf(path) ?? path, realOf(folder) ?? folder);
  // Without releases, the install keeps no list of the data that it finds.
  const found = hasApp && !service.hasReleases ? findOwnFiles(working, []).data : [];
  const named = [
    ...(service.writable ?? []),
    ...(service.shared ?? []),
    ...readSharedList(state).map(({ path }) => path),
  ];
  // A system user has a folder outside the app's only in order to write there.
  const isData = (folder: string): boolean =>
    ![working, join(state, 'releases')].some((code) => isBelow(code, folder)) &&
    (isBelow(state, folder) || (service.user === undefined && isOwn(folder)));
  return [
    join(state, 'shared'),
    ...named.map((path) => join(working, path)),
    ...found.map((path) => join(working, path)).filter(isOwn),
    ...(hasApp ? served.filter(isData) : []),
  ];
}
