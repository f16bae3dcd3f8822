import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Invocation, usageError } from '@limpet/cli-base/line/command';
import type { Settings } from '@limpet/config';
import type { NamedFiles } from '../files/app-files.ts';
import { outermost } from '../files/app-files.ts';
import { domainsOf, httpsFolderOf } from '../https/domains.ts';
import { realOf } from '../machine/changes.ts';
import {
  hasApp,
  type InstalledService,
  recordFileOf,
  type Service,
  stateFolderOf,
} from '../records/installed-services.ts';
import { findProjectTop } from '../releases/app-dir.ts';
import { type ServicePlan, unitsFolder } from '../systemd/service-files.ts';
import { appInFolder, assertFitsReleases, chooseApp } from './choose-app.ts';
import { assertNoPassword, chooseFlags } from './choose-flags.ts';
import { chooseLimpet } from './choose-limpet.ts';
import { choosePaths } from './choose-paths.ts';
import { assertFolderExists, choosePlace, namesApp } from './choose-place.ts';
import { choosePorts, planAddresses } from './choose-ports.ts';
import { choosePushSteps, findHookFlag, type HookFlag } from './choose-push-steps.ts';
import { chooseNode, chooseUser, findPresentAccount } from './choose-user.ts';
import { applyDrops } from './drop-flags.ts';
import { assertLosesNoFlag } from './lost-flags.ts';
import { readConfigs } from './read-config.ts';

export interface InstallRequest {
  readonly plan: ServicePlan;
  readonly settings: Settings;
  readonly named: NamedFiles;
  /** Whether the command line says what to serve. Otherwise it only changes options. */
  readonly namesApp: boolean;
  /** A flag of the hook of pushes that the command line sets or removes. */
  readonly hookFlag: HookFlag | null;
  /** The service neither starts now nor at boot, because a restore has brought only a part of its data. */
  readonly staysStopped?: boolean;
}

/** Changes nothing. Without an app, the command line adds to what is `installed`. Throws LIMPET_USAGE or LIMPET_OPTIONS. */
export async function planService(typed: Invocation, recorded: InstalledService | undefined): Promise<InstallRequest> {
  const { call, kept: installed } = applyDrops(typed, recorded);
  const former = namesApp(call) ? undefined : installed;
  const place = choosePlace(call, installed, former);
  const asked = await chooseFlags(call, place.name, installed, former);
  if (former === undefined) assertLosesNoFlag(typed, asked.notInherited);
  assertFolderExists(place);
  const user = chooseUser(call, place.name, installed);
  const node = chooseNode(call, installed);
  const account = findPresentAccount(place.name, user, installed);
  const configs = await readConfigs(call, asked.flags, place, account, node);
  const { config } = configs;
  const { settings, portFlags } = await choosePorts(configs, place.name, installed);
  const start = { ...chooseApp(former?.start ?? call, configs), flags: { ...asked.flags, ...portFlags } };
  assertNoPassword(start.flags);
  assertFitsReleases(call, place, start, settings);
  const pushSteps = choosePushSteps(call, installed, settings, place.hasReleases, hasApp(start));
  const { paths, named } = choosePaths(call, installed, place, appInFolder(start, config), config, account);
  const limpet = chooseLimpet(place, installed);
  const plan: ServicePlan = {
    ...place,
    ...(user !== undefined && { user }),
    ...paths,
    ...pushSteps,
    ...chooseBeforeBackup(call, installed),
    ...(Object.keys(portFlags).length > 0 && { chosenFlags: Object.keys(portFlags) }),
    ...(asked.isBehindFront && { front: planFront(settings, installed) }),
    runDir: config.origins.runDir === 'default' ? join(stateFolderOf(place.name), 'limpet') : config.settings.runDir,
    node,
    ...limpet,
    start,
    ...(await planAddresses(settings)),
    stopSeconds: stopSecondsOf(settings),
  };
  return { plan, settings, named, namesApp: former === undefined, hookFlag: findHookFlag(call) };
}

/** The command stays until the command line replaces or drops it. */
function chooseBeforeBackup({ flags }: Invocation, installed: Service | undefined): Pick<Service, 'beforeBackup'> {
  const [beforeBackup = installed?.beforeBackup] = flags.get('--before-backup') ?? [];
  if (beforeBackup?.trim() === '')
    throw usageError('--before-backup needs a command. To remove it, use --drop before-backup');
  return beforeBackup === undefined ? {} : { beforeBackup };
}

const planFront = (settings: Settings, installed: Service | undefined): NonNullable<Service['front']> => ({
  sinceMs: installed?.front?.sinceMs ?? Date.now(),
  connections: settings.connections * settings.balancers,
});

/** What a stop may take besides the time that requests and the app's own shutdown have. */
const saveSeconds = 90;

const stopSecondsOf = ({ stopTimeout, killTimeout }: Settings): number =>
  saveSeconds + Math.ceil(((stopTimeout ?? 0) + killTimeout) / 1_000);

/** All that a restore of the service needs. */
export function listBackupPaths({ plan, named }: InstallRequest): readonly string[] {
  const { name, folder, runDir } = plan;
  const https = domainsOf(plan).length > 0 ? [httpsFolderOf(name)] : [];
  const settings = [`${name}.service.d`, `${name}.socket.d`].map((one) => join(unitsFolder, one)).filter(existsSync);
  const paths = [
    folder,
    findProjectTop(plan),
    stateFolderOf(name),
    runDir,
    recordFileOf(name),
    ...https,
    ...named.outside,
    ...settings,
  ];
  // tar takes a link without what it leads to.
  return outermost([...paths, ...[folder, stateFolderOf(name)].map((path) => realOf(path) ?? path)]);
}
