import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { foldersFrom } from '../../base/app/app-file.ts';
import { usageError } from '../../base/line/command.ts';
import { isInside } from '../app-files.ts';
import { realOf } from '../changes.ts';
import { copiedCommandOf, copyFolderOf } from '../copies/limpet-copy.ts';
import { findServiceAt, readServices, workingFolderOf } from '../installed-services.ts';
import type { ServicePlan } from '../service-files.ts';
import type { Place } from './choose-place.ts';

const commandInApp = 'node_modules/limpet/bin/limpet.js';

/** The Limpet that the app in `folder` depends on. Null if it has none. */
export const commandIn = (folder: string): string | null =>
  existsSync(join(folder, commandInApp)) ? join(folder, commandInApp) : null;

/** The app's own Limpet, or else a copy of the machine's. */
export function chooseLimpet(place: Place): Pick<ServicePlan, 'command' | 'hookCommand'> {
  const { name, folder, hasReleases } = place;
  // A member of a workspace has its packages from the root, which a release lacks.
  const places = hasReleases ? [folder] : [folder, ...foldersFrom(realOf(folder) ?? folder)];
  const own = places.map(commandIn).find((one) => one !== null);
  if (own === undefined) return { hookCommand: copiedCommandOf(name), command: copiedCommandOf(name) };
  assertIsNotShared(own, place);
  return { hookCommand: own, command: hasReleases ? join(workingFolderOf(place), commandInApp) : own };
}

/** The upgrade or removal of another service would change this one, and so might its app. Only the root of a workspace may share its Limpet. */
function assertIsNotShared(command: string, place: Place): void {
  const { name } = place;
  const [folder, real] = [realOf(place.folder) ?? place.folder, realOf(command) ?? command];
  const others = readServices().filter((one) => one.name !== name && realOf(one.folder) !== folder);
  const owner = findServiceAt([place, ...others], real) ?? others.find((one) => isInside(real, copyFolderOf(one.name)));
  if (owner === undefined || owner === place) return;
  if ([folder, real].every((path) => isInside(path, realOf(owner.folder) ?? owner.folder))) return;
  throw usageError(
    `${name} would run the Limpet of the service ${owner.name}: run npm install with Limpet's tarball in ${place.folder}`,
  );
}
