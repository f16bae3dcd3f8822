import { lookup } from 'node:dns/promises';
import { usageError } from '@limpet/cli-base/line/command';
import { flagOf, type ResolvedOptions, type Settings } from '@limpet/config';
import { readServices, type Service } from '../records/installed-services.ts';
import { addressesOfSocket, findFreePort, isTaken, portOf } from '../systemd/ports.ts';
import type { ServicePlan } from '../systemd/service-files.ts';
import type { StartFlags } from './choose-flags.ts';
import type { ServiceConfigs } from './read-config.ts';

const portOptions = [
  { port: 'port', host: 'host' },
  { port: 'adminPort', host: 'adminHost' },
] as const;

/** How far above a default the install looks for a free port. */
const portsSearched = 900;

const rootPortMax = 1_023;

/** Returns the flags of the ports that the install has chosen, and the settings with those ports. */
export async function choosePorts(
  { config, served }: Pick<ServiceConfigs, 'config' | 'served'>,
  name: string,
  installed: Service | undefined,
): Promise<{ readonly settings: Settings; readonly portFlags: StartFlags }> {
  const portFlags = await replaceTakenDefaults(served, name, installed);
  // Only the file in the app's folder can be the owner's choice, because the releases outlast an uninstall.
  const chosen = config.isObeyed || installed === undefined ? [config.settings.port, config.settings.redirectPort] : [];
  assertNoNewLowPort(served, [...chosen, ...addressesOfSocket(name).map(portOf)]);
  const { settings } = served;
  const port = Number(portFlags['--port'] ?? settings.port);
  const adminPort = Number(portFlags['--admin-port'] ?? settings.adminPort);
  return { settings: { ...settings, port, adminPort }, portFlags };
}

/** Flags with ports in place of the defaults that another service has. A port stays once it is chosen, unless the owner gives one. */
async function replaceTakenDefaults(
  { settings, origins }: ResolvedOptions,
  name: string,
  installed: Service | undefined,
): Promise<Record<string, readonly string[]>> {
  const others = readServices().filter((one) => one.name !== name);
  const given = [settings.port, settings.adminPort, settings.redirectPort, settings.appPort];
  const chosen: Record<string, readonly string[]> = {};
  for (const { port, host } of portOptions.filter((one) => origins[one.port] === 'default')) {
    const flag = flagOf(port);
    const kept = installed?.chosenFlags?.includes(flag) ? Number(installed.start.flags[flag]) : null;
    const isFree = !isTaken(await addressOf(flagOf(host), settings[host], kept ?? settings[port]), others);
    const above = Array.from({ length: portsSearched }, (_, at) => settings[port] + at + 1);
    const number = isFree
      ? kept
      : await findFreePort(
          above.filter((one) => !given.includes(one)),
          others,
        );
    if (number !== null) chosen[flag] = [String(number)];
  }
  return chosen;
}

/** Only root may open these ports, so the app must not get one by changing its configuration file. */
function assertNoNewLowPort({ settings, origins }: ResolvedOptions, allowed: readonly (number | null)[]): void {
  for (const option of ['port', 'redirectPort'] as const) {
    const port = settings[option];
    if (origins[option] === 'file' && port !== null && port > 0 && port <= rootPortMax && !allowed.includes(port))
      throw usageError(
        `the configuration file asks for port ${port}, which only root may open, and the app may have chosen that: confirm it with ${flagOf(option)} ${port}`,
      );
  }
}

export async function planAddresses(settings: Settings): Promise<Pick<ServicePlan, 'addresses' | 'adminAddress'>> {
  const { adminHost, adminPort } = settings;
  return {
    addresses: await addressesOf(settings),
    adminAddress: adminPort === 0 ? null : await addressOf('--admin-host', adminHost, adminPort),
  };
}

async function addressesOf({ host, port, redirectPort }: Settings): Promise<readonly string[]> {
  if (port === 0 || redirectPort === 0) throw usageError('a service needs a fixed port, not 0');
  const ports = redirectPort === null ? [port] : [port, redirectPort];
  return await Promise.all(ports.map((one) => addressOf('--host', host, one)));
}

async function addressOf(flag: string, host: string, port: number): Promise<string> {
  const { address, family } = await lookup(host).catch(() => {
    throw usageError(`${flag} is ${host}, which has no address`);
  });
  return `${family === 6 ? `[${address}]` : address}:${port}`;
}
