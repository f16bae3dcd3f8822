import { httpsPort, isSupported } from '@limpet/core';
import { domainsOf, type InnerPorts, publicName } from '../https/domains.ts';
import { serviceError } from '../machine/machine.ts';
import {
  type InstalledService,
  listDamagedRecords,
  namePattern,
  readServices,
  recordFileOf,
  type Service,
} from '../records/installed-services.ts';
import { addressesOfSocket, findFreePort, isTaken, portOf } from '../systemd/ports.ts';
import type { FrontedSite } from './front-files.ts';

/* A site is a service with `--domain`. What root's records say about the sites. */

/** Throws LIMPET_SERVICE unless a Limpet that prints this `--version` knows the front. */
export function assertKnowsFront(version: string, name: string, remedy: string): void {
  if (!isSupported(version)) throw serviceError(`${name} is too old for the front: ${remedy}`);
}

/**
 * Only root can open a port below 1024, so no app can stand in for a stopped site. `fetch` refuses none of these, and an app calls itself
 * at its port. 853 and 873 are those of DNS over TLS and rsync.
 */
export const innerPortRange: readonly number[] = Array.from({ length: 188 }, (_, at) => 801 + at).filter(
  (port) => port !== 853 && port !== 873,
);

/** A record from a backup has no units until it is installed. */
export const readSites = (): readonly InstalledService[] =>
  readServices().filter((one) => domainsOf(one).length > 0 && addressesOfSocket(one.name).length > 0);

/** Whether the site has ports 443 and 80 itself. */
export const isAlone = ({ name }: Service): boolean => addressesOfSocket(name).map(portOf).includes(httpsPort);

export const innerPortsOf = ({ start: { flags } }: Service): InnerPorts => ({
  https: Number(flags['--port']),
  http: Number(flags['--redirect-port']),
});

/** Two ports that neither a service nor a program has, and that are not `reserved`. */
export async function findInnerPorts(reserved: readonly number[]): Promise<InnerPorts> {
  const services = readServices();
  const recorded = services
    .filter(({ front }) => front !== undefined)
    .flatMap((one) => Object.values(innerPortsOf(one)));
  const free = innerPortRange.filter((port) => !reserved.includes(port) && !recorded.includes(port));
  const https = await findFreePort(free, services);
  return { https, http: await findFreePort(free.slice(free.indexOf(https) + 1), services) };
}

/** Undefined if the site is to have ports 443 and 80 itself. Once it is behind the front, it stays there, and keeps its ports. */
export async function planInnerPorts(name: string, installed: Service | undefined): Promise<InnerPorts | undefined> {
  if (installed?.front === undefined)
    return readSites().some((one) => one.name !== name) ? await findInnerPorts([]) : undefined;
  const [kept, others] = [innerPortsOf(installed), readServices().filter((one) => one.name !== name)];
  // The record may be from another machine.
  const isLost = (port: number): boolean => !innerPortRange.includes(port) || isTaken(`127.0.0.1:${port}`, others);
  return Object.values(kept).some(isLost) ? await findInnerPorts([]) : kept;
}

const damageError = (file: string): Error =>
  serviceError(
    `${file} cannot be read, and the front would lose that site: restore the file from a backup, or run the service's whole install command again in its folder`,
  );

/** The record of `except` is about to be replaced. */
export function assertRecordsAreWhole(except = ''): void {
  const damaged = listDamagedRecords().find((file) => file !== recordFileOf(except));
  if (damaged !== undefined) throw damageError(damaged);
}

/** The sites behind the front, the oldest first. Throws LIMPET_SERVICE for a record with a value that no install has written. */
export function describeSites(services: readonly Service[]): readonly FrontedSite[] {
  return services
    .filter(({ front }) => front !== undefined)
    .toSorted(
      (one, other) => Number(one.front?.sinceMs) - Number(other.front?.sinceMs) || (one.name < other.name ? -1 : 1),
    )
    .map((service) => {
      const { name, front } = service;
      const site = {
        name,
        domains: domainsOf(service),
        ports: innerPortsOf(service),
        connections: Number(front?.connections),
      };
      const isValid =
        namePattern.test(name) &&
        site.domains.every((domain) => publicName.test(domain)) &&
        Object.values(site.ports).every((port) => innerPortRange.includes(port)) &&
        Number.isSafeInteger(site.connections);
      if (!isValid) throw damageError(recordFileOf(name));
      return site;
    });
}
