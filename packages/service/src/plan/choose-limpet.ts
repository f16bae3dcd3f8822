import { existsSync, realpathSync } from 'node:fs';
import { join, relative } from 'node:path';
import { foldersFrom } from '@limpet/cli-base/app/app-file';
import { usageError } from '@limpet/cli-base/line/command';
import { packageFiles } from '@limpet/cli-base/package-files';
import { copiedCommandOf, copyFolderOf } from '../copies/limpet-copy.ts';
import { isInside } from '../files/app-files.ts';
import { realOf } from '../machine/changes.ts';
import { findServiceAt, readServices, type Service, workingFolderOf } from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import type { Place } from './choose-place.ts';

const commandInApp = 'node_modules/limpet/bin/limpet.js';

/** The Limpet that the app in `folder` depends on. Null if it has none. */
export const commandIn = (folder: string): string | null =>
  existsSync(join(folder, commandInApp)) ? join(folder, commandInApp) : null;

/** The app's own Limpet, or else a copy of the machine's. */
export function chooseLimpet(
  place: Place,
  installed: Pick<Service, 'command'> | undefined,
): Pick<ServicePlan, 'command' | 'hookCommand'> {
  const { name, folder, hasReleases } = place;
  const inFolder = commandIn(folder);
  const own = inFolder ?? findAbove(folder, installed);
  // A release has only the packages of its repository.
  if (own === undefined || (inFolder === null && hasReleases && !isInside(own, findProjectTop(place))))
    return { hookCommand: copiedCommandOf(name), command: copiedCommandOf(name) };
  assertIsNotShared(own, place);
  const fromApp = inFolder === null ? relative(realOf(folder) ?? folder, own) : commandInApp;
  return { hookCommand: own, command: hasReleases ? join(workingFolderOf(place), fromApp) : own };
}

/** A member of a workspace has its packages from the root. Any other folder has such a Limpet only if the owner has chosen it, by running it. */
function findAbove(folder: string, installed: Pick<Service, 'command'> | undefined): string | undefined {
  const above = foldersFrom(realOf(folder) ?? folder)
    .map(commandIn)
    .find((one) => one !== null);
  if (above === undefined || existsSync(join(folder, 'package.json'))) return above;
  const root = realpathSync(join(above, '../..'));
  const isChosen = [packageFiles.command, installed?.command ?? []]
    .flat()
    .some((one) => isInside(realOf(one) ?? one, root));
  return isChosen ? above : undefined;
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
