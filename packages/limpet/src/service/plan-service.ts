import { lookup } from 'node:dns/promises';
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { loadSettings, planPools, type Settings } from '@limpet/config';
import { type Invocation, usageError } from '../command-line/command.ts';
import { packageFiles } from '../package-files.ts';
import { logicalFolder } from '../start/release-link.ts';
import {
  findServiceAt,
  type InstalledService,
  onlyService,
  stateFolderOf,
  workingFolderOf,
} from './installed-services.ts';
import { findNode } from './machine.ts';
import { repositoryOf, type ServicePlan } from './service-files.ts';

/** Valid for a user and for a unit. */
const namePattern = /^[a-z][a-z0-9_-]{0,30}$/;
const ownFlags: readonly string[] = ['--name', '--git', '--print'];
/** The time that running requests have at a stop, unless the user has set one. */
const requestSeconds = 60;
/** What a stop may take besides the time that requests and the app's own shutdown have. */
const saveSeconds = 90;
const commandInApp = 'node_modules/limpet/bin/limpet.js';

/** The installed service that the command line means: by `--name`, by its folder, or, unless it names an app, the only one. */
export function findInstalled(call: Invocation, services: readonly InstalledService[]): InstalledService | undefined {
  const [name] = call.flags.get('--name') ?? [];
  if (name !== undefined) return services.find((one) => one.name === name);
  if (namesApp(call)) return services.find(({ folder }) => folder === logicalFolder(call));
  return findServiceAt(services, call.folder) ?? onlyService(services, (one) => `--name ${one.name}`);
}

const namesApp = ({ words, rest, flags }: Invocation): boolean =>
  words.length + rest.length > 0 || flags.has('--upstream');

/** The Limpet that the app in `folder` depends on, as it is named from `workingFolder`; otherwise this one. */
export const commandFor = (folder: string, workingFolder = folder): string =>
  existsSync(join(folder, commandInApp)) ? join(workingFolder, commandInApp) : packageFiles.command;

/** Changes nothing. Without an app, the command line adds to what is `installed`. Throws LIMPET_USAGE or LIMPET_OPTIONS. */
export async function planService(
  call: Invocation,
  installed: InstalledService | undefined,
): Promise<{ readonly plan: ServicePlan; readonly settings: Settings }> {
  const former = namesApp(call) ? undefined : installed;
  const folder = former?.folder ?? logicalFolder(call);
  const name = call.flags.get('--name')?.[0] ?? installed?.name ?? nameOf(folder);
  if (!namePattern.test(name))
    throw usageError(`"${name}" cannot name a service: give --name a small letter, then up to 30 more, digits or -`);
  if (/[\p{Cc}\\]|\s$/u.test(folder)) throw usageError(`systemd cannot work in "${folder}": rename the folder`);
  const given = Object.fromEntries([...call.flags].filter(([flag]) => !ownFlags.includes(flag)));
  const { words: typed, rest } = former?.start ?? call;
  const flags = { ...former?.start.flags, ...given };
  // The service will not have the variables of this shell.
  const sources = { flags: new Map(Object.entries(flags)), environment: {}, folder, problems: call.problems };
  const { settings, origins, file } = await loadSettings(sources);
  // The deploy hook needs the app's name, relative to the service's folder.
  const words = typed.length === 0 && file?.app !== undefined && file.folder === folder ? [file.app] : typed;
  const hasApp = words.length + rest.length > 0;
  if (!hasApp && planPools(settings).length === 0)
    throw usageError(
      "limpet service install needs a file: run it in the app's folder, as limpet service install app.js",
    );
  if (/:\/\/[^/]*@|password=/i.test(flags['--store']?.[0] ?? ''))
    throw usageError('every user can read a unit: put the password of --store into the configuration file');
  const hasReleases = call.flags.has('--git') || existsSync(repositoryOf(name));
  if (hasReleases && !(hasApp && existsSync(join(folder, commandInApp))))
    throw usageError('--git needs an app that depends on Limpet: run npm install with its tarball in this folder');
  if (hasReleases && words.some((word) => word.startsWith('/')))
    throw usageError('with --git, each release has its own folder: name the app relative to this one');
  const drainSeconds = origins.drainTime === 'default' ? 0 : Math.ceil(settings.drainTime / 1_000);
  const stopMs = settings.stopTimeout ?? 1_000 * Math.max(requestSeconds, drainSeconds);
  const isLogSet = origins.log === 'flag' || origins.log === 'file';
  const place = { name, folder, hasReleases };
  const plan: ServicePlan = {
    ...place,
    runDir: origins.runDir === 'default' ? join(stateFolderOf(name), 'limpet') : settings.runDir,
    node: findNode(),
    command: commandFor(folder, workingFolderOf(place)),
    start: { words, flags, rest },
    addresses: await addressesOf(settings),
    stopSeconds: saveSeconds + Math.ceil((stopMs + settings.killTimeout) / 1_000),
    defaults: [
      ...(isLogSet ? [] : ['LIMPET_LOG=raw']),
      ...(settings.stopTimeout === null ? [`LIMPET_STOP_TIMEOUT=${stopMs / 1_000}s`] : []),
    ],
  };
  return { plan, settings };
}

/** `/srv/shop` and `/srv/shop/current` give `shop`. */
const nameOf = (folder: string): string =>
  basename(basename(folder) === 'current' ? dirname(folder) : folder)
    .toLowerCase()
    .replaceAll(/[. ]/g, '-');

async function addressesOf({ host, port, redirectPort }: Settings): Promise<readonly string[]> {
  if (port === 0 || redirectPort === 0) throw usageError('a service needs a fixed port, not 0');
  const { address, family } = await lookup(host).catch(() => {
    throw usageError(`--host is ${host}, which has no address`);
  });
  const ports = redirectPort === null ? [port] : [port, redirectPort];
  return ports.map((one) => `${family === 6 ? `[${address}]` : address}:${one}`);
}
