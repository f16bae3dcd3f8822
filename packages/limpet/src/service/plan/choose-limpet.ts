import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { usageError } from '../../base/line/command.ts';
import { packageFiles } from '../../package-files.ts';
import { isInside } from '../app-files.ts';
import { realOf } from '../changes.ts';
import { findServiceAt, readServices, type Service, workingFolderOf } from '../installed-services.ts';
import { copyFolderOf, isInCopy } from '../launcher.ts';
import type { ServicePlan } from '../service-files.ts';
import type { Place } from './choose-place.ts';

const commandInApp = 'node_modules/limpet/bin/limpet.js';

/** The Limpet that the app in `folder` depends on, as it is named from `workingFolder`. Null if it has none. */
export const commandIn = (folder: string, workingFolder = folder): string | null =>
  existsSync(join(folder, commandInApp)) ? join(workingFolder, commandInApp) : null;

export function chooseLimpet(
  place: Place,
  installed: Service | undefined,
): Pick<ServicePlan, 'command' | 'hookCommand'> {
  const command = chooseCommand(place, installed);
  return { hookCommand: commandIn(place.folder) ?? command, command };
}

/**
 * The app's own Limpet, else this one, else the one that the service has. Never that of another service, whose upgrade or removal would
 * change this one, and whose app might change it too. But a member of a workspace has all its packages from the root.
 */
function chooseCommand(place: Place, installed: Service | undefined): string {
  const { name, folder } = place;
  const others = readServices().filter((one) => one.name !== name && realOf(one.folder) !== realOf(folder));
  const ownerOf = (command: string): string | undefined => {
    const real = realOf(command) ?? command;
    const owner =
      findServiceAt([place, ...others], real) ?? others.find((one) => isInside(real, copyFolderOf(one.name)));
    if (owner === undefined || owner === place) return undefined;
    return [folder, real].every((path) => isInside(path, owner.folder)) ? undefined : owner.name;
  };
  const own = commandIn(folder);
  const running = isInCopy(packageFiles.command) ? installed?.command : undefined;
  const candidates = own === null ? [running, packageFiles.command, installed?.command] : [own];
  const command = candidates.find((one) => one !== undefined && existsSync(one) && ownerOf(one) === undefined);
  if (command !== undefined) return commandIn(folder, workingFolderOf(place)) ?? command;
  throw usageError(
    `${name} would run the Limpet of the service ${ownerOf(own ?? packageFiles.command)}: run npm install with Limpet's tarball in ${folder}`,
  );
}
