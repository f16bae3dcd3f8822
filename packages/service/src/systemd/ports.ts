import { once } from 'node:events';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { findConfigFiles, options } from '@limpet/config';
import { httpPort, httpsPort } from '@limpet/core';
import { domainsOf } from '../https/domains.ts';
import { readPresent } from '../machine/changes.ts';
import { serviceError } from '../machine/machine.ts';
import { type InstalledService, workingFolderOf } from '../records/installed-services.ts';
import { type ServicePlan, unitsFolder } from './service-files.ts';

/* An address is `127.0.0.1:8080` or `[::1]:8080`, as in a socket unit. */

export const addressesIn = (unit: string | null): readonly string[] =>
  [...(unit ?? '').matchAll(/^ListenStream=(.+)$/gm)].map(([, address = '']) => address);

export function splitAddress(address: string): { readonly host: string; readonly port: number } {
  const [, host = '', port] = /^\[?(.*?)\]?:?(\d*)$/.exec(address) ?? [];
  return { host: host === '' ? '::' : host, port: Number(port) };
}

export const addressesOfSocket = (name: string): readonly string[] =>
  addressesIn(readPresent(join(unitsFolder, `${name}.socket`)));

export const portOf = (address: string): number => splitAddress(address).port;

/** Whether only one of the two can be listened on at a time. */
export function overlaps(one: string, other: string): boolean {
  const covers = (wide: string, host: string): boolean =>
    wide === host || wide === '::' || (wide === '0.0.0.0' && !host.includes(':'));
  const [first, second] = [splitAddress(one), splitAddress(other)];
  return first.port === second.port && (covers(first.host, second.host) || covers(second.host, first.host));
}

/** Records of 0.2.0 lack the admin port. Their flags have it, unless a configuration file may set it. */
function adminAddressOf(service: InstalledService): string | null {
  if (service.adminAddress !== undefined) return service.adminAddress;
  const [folder, { flags }] = [workingFolderOf(service), service.start];
  const hasFile = '--config' in flags || findConfigFiles(folder).length > 0;
  const port = flags['--admin-port']?.[0] ?? (hasFile ? null : options.adminPort.byDefault);
  return port === null ? null : `${options.adminHost.byDefault}:${port}`;
}

const addressesOf = (service: InstalledService): readonly string[] => [
  ...addressesOfSocket(service.name),
  ...[adminAddressOf(service) ?? []].flat(),
];

export async function isInUse(address: string): Promise<boolean> {
  const { host, port } = splitAddress(address);
  // Without a host, Node listens on all addresses, also on a machine that has no IPv6.
  const server = createServer().listen(host === '::' ? { port } : { host, port });
  try {
    await once(server, 'listening');
    await once(server.close(), 'close');
    return false;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EADDRINUSE';
  }
}

/** Whether one of the services has the address, even while it is stopped. */
export const isTaken = (address: string, services: readonly InstalledService[]): boolean =>
  services.some((one) => addressesOf(one).some((its) => overlaps(its, address)));

/** The first of the ports that none of the services has, and on which no program listens. Throws LIMPET_SERVICE if there is none. */
export async function findFreePort(ports: readonly number[], services: readonly InstalledService[]): Promise<number> {
  const taken = services.flatMap(addressesOf).map(portOf);
  for (const port of ports) if (!taken.includes(port) && !(await isInUse(`:${port}`))) return port;
  throw serviceError(`no port from ${ports[0]} to ${ports.at(-1)} is free: stop a program that has one`);
}

/**
 * Throws LIMPET_SERVICE if the plan takes a port of another service, even of a stopped one, or of another program. `isRunning`: a unit of
 * this name runs, and may have ports that no record names.
 */
export async function assertPortsAreFree(
  plan: ServicePlan,
  services: readonly InstalledService[],
  isRunning: boolean,
): Promise<void> {
  const installed = services.find(({ name }) => name === plan.name);
  const own = installed === undefined ? [] : addressesOf(installed);
  const wanted = [
    ...plan.addresses.map((address, at) => [address, at === 0 ? '--port' : '--redirect-port']),
    [plan.adminAddress, '--admin-port'],
  ];
  const problems = [];
  for (const [address, flag] of wanted) {
    if (typeof address !== 'string' || own.includes(address)) continue;
    const other = services.find((one) => one !== installed && isTaken(address, [one]));
    const mayBeOwn =
      isRunning &&
      (installed === undefined || adminAddressOf(installed) === null || own.some((its) => overlaps(its, address)));
    const isOuter = [httpPort, httpsPort].includes(portOf(address));
    const isFixed = domainsOf(plan).length > 0 && flag !== '--admin-port';
    const remedy = isFixed
      ? "put a proxy in front in place of --domain, as in Limpet's docs/reverse-proxy.md"
      : `choose another ${flag}`;
    const stop = isFixed
      ? `stop and disable it, as with systemctl disable --now caddy (ss -ltnp sport = ${portOf(address)} names it)`
      : 'stop it';
    if (other !== undefined) problems.push(`${address} belongs to the service ${other.name}: ${remedy}`);
    else if (isOuter && services.some((one) => one.front !== undefined && addressesOfSocket(one.name).length > 0))
      problems.push(
        `${address} belongs to the front of this machine's sites: pass --domain, or choose another ${flag}`,
      );
    else if (!mayBeOwn && (await isInUse(address)))
      problems.push(`another program listens on ${address}: ${stop}, or ${remedy}`);
  }
  if (problems.length > 0) throw serviceError(problems.join('\n'));
}
