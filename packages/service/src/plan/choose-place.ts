import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { logicalFolder } from '@limpet/cli-base/app/release-link';
import { type Invocation, serviceFlag, usageError } from '@limpet/cli-base/line/command';
import {
  findServiceAt,
  type InstalledService,
  isInOtherApp,
  namePattern,
  onlyService,
  repositoryOf,
  type Service,
  serviceNamed,
} from '../records/installed-services.ts';
import { backupName } from '../records/last-backup.ts';
import { frontName } from '../systemd/service-files.ts';
import { chooseAppDir } from './choose-app-dir.ts';

/* Which service a command line means, and where that service lives. */

export type Place = Pick<Service, 'name' | 'folder' | 'hasReleases' | 'appDir'>;

/** The installed service that the command line means: by its name, by its folder, or, outside the folder of any app, the only one. */
export function findInstalled(call: Invocation, services: readonly InstalledService[]): InstalledService | undefined {
  const [[name], [chosen]] = [call.flags.get('--name') ?? [], call.flags.get(serviceFlag.flag) ?? []];
  if (name !== undefined && chosen !== undefined) throw usageError('give either --service or --name');
  if (chosen !== undefined) return serviceNamed(services, chosen);
  if (name !== undefined) return services.find((one) => one.name === name);
  if (namesApp(call)) return services.find(({ folder }) => folder === logicalFolder(call));
  if (isInOtherApp(services, call.folder)) return undefined;
  const local = findServiceAt(services, call.folder);
  const isProject = call.flags.has('--static') || existsSync(join(call.folder, 'package.json'));
  return local ?? (isProject ? undefined : onlyService(services));
}

export const namesApp = ({ words, rest, flags }: Invocation): boolean =>
  words.length + rest.length > 0 || flags.has('--upstream');

/** `former` is the installed service, if the command line only changes its options. */
export function choosePlace(call: Invocation, installed: Service | undefined, former: Service | undefined): Place {
  const folder = former?.folder ?? logicalFolder(call);
  const name = call.flags.get('--name')?.[0] ?? installed?.name ?? nameOf(folder);
  if (name === frontName) throw usageError(`${name} is the name of the front: choose another with --name`);
  if (name === backupName) throw usageError(`${name} is the name of the nightly backup: choose another with --name`);
  if (!namePattern.test(name))
    throw usageError(
      `"${name}" cannot name a service: pass --name a lowercase letter followed by up to 30 lowercase letters, digits or -`,
    );
  if (/[\p{Cc}\\]|\s$/u.test(folder)) throw usageError(`systemd cannot work in "${folder}": rename the folder`);
  const place = { name, folder, hasReleases: call.flags.has('--git') || existsSync(repositoryOf(name)) };
  const appDir = chooseAppDir(call, place, installed);
  return appDir === '' ? place : { ...place, appDir };
}

export function assertFolderExists({ folder }: Place): void {
  if (!existsSync(folder)) throw usageError(`the app's folder ${folder} is missing`);
}

/** `/srv/shop` and `/srv/shop/current` give `shop`. */
const nameOf = (folder: string): string =>
  basename(basename(folder) === 'current' ? dirname(folder) : folder)
    .toLowerCase()
    .replaceAll(/[. ]/g, '-');
