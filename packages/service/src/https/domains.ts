import { isIP } from 'node:net';
import { join } from 'node:path';
import { domainToASCII } from 'node:url';
import { usageError } from '@limpet/cli-base/line/command';
import { httpPort, httpsPort } from '@limpet/core';
import { recordsFolder, type Service } from '../records/installed-services.ts';

/* `--domain` stands for flags of `limpet start`. A service's record has only those flags. */

type Flags = Service['start']['flags'];

/** Root's hook writes here, so it is not in the service's own folder, which the app can change. */
export const httpsFolderOf = (name: string): string => join(recordsFolder, `${name}.https`);

/** One file has the chain and the key, so that one rename replaces both. */
export const pairFileOf = (name: string): string => join(httpsFolderOf(name), 'site.pem');

export const webrootOf = (name: string): string => join(httpsFolderOf(name), 'webroot');

/** The names of `--domain`, the oldest first. */
export function domainsOf(service: Pick<Service, 'name' | 'start'> | undefined): readonly string[] {
  if (service === undefined || service.start.flags['--tls-cert']?.[0] !== pairFileOf(service.name)) return [];
  return service.start.flags['--server-names']?.flatMap((list) => list.split(',')) ?? [];
}

export const publicName = /^(?=.{1,253}$)(?:[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{0,61}[a-z0-9]$/;

/** The name as a certificate has it: in small ASCII letters, and without a final dot. */
function readDomain(flag: string, text: string): string {
  if (text.includes('*'))
    throw usageError(
      `${flag} ${text} is a wildcard, which cannot be validated on port 80: pass each name with its own ${flag}`,
    );
  if (isIP(text.replace(/^\[|]$/g, '')) !== 0)
    throw usageError(`${flag} ${text} is an address: point a host name to it, and pass that name`);
  if (/[/:?#@\\]/.test(text)) {
    const url = text.includes('//') ? text : `https://${text}`;
    const host = (URL.canParse(url) && new URL(url).hostname) || 'shop.example';
    throw usageError(`${flag} ${text} is a URL, or a part of one: pass only the host name, as in ${flag} ${host}`);
  }
  const name = domainToASCII(text.replace(/\.$/, ''));
  if (publicName.test(name)) return name;
  throw usageError(
    `${flag} "${text}" is not a public host name: pass one such as shop.example, made of letters, digits, - and dots`,
  );
}

/** The names in a site's certificate. Those that are redirected come last, so the first is the site's main name. */
export interface SiteNames {
  readonly domains: readonly string[];
  readonly redirected: readonly string[];
}

export function namesOf(service: Pick<Service, 'name' | 'start'> | undefined): SiteNames {
  const domains = domainsOf(service);
  const redirected = service?.start.flags['--redirect-from']?.flatMap((list) => list.split(',')) ?? [];
  return { domains, redirected: redirected.filter((name) => domains.includes(name)) };
}

/**
 * Adds the names of `--domain` and `--redirect-from` to those that the service has, and removes those of `--drop-domain`. A redirected name
 * that is passed to `--domain` is served again. Throws LIMPET_USAGE.
 */
export function chooseDomains(flags: ReadonlyMap<string, readonly string[]>, names: SiteNames): SiteNames {
  const former = names.domains;
  const read = (flag: string): readonly string[] =>
    (flags.get(flag) ?? []).flatMap((list) => list.split(',')).map((text) => readDomain(flag, text.trim()));
  const [added, dropped] = [read('--domain'), read('--drop-domain')];
  // With the owner's own certificate, --redirect-from is only a flag of `limpet start`.
  const moved = former.length + added.length === 0 ? [] : read('--redirect-from');
  for (const name of dropped) {
    if (added.includes(name)) throw usageError(`give either --domain or --drop-domain for ${name}`);
    if (moved.includes(name)) throw usageError(`pass either --redirect-from or --drop-domain for ${name}`);
    if (!former.includes(name))
      throw usageError(`--drop-domain ${name} is not a name of the service, which has ${former.join(', ') || 'none'}`);
  }
  const all = [...new Set([...former, ...added, ...moved])].filter((name) => !dropped.includes(name));
  const redirected = all.filter(
    (name) => moved.includes(name) || (names.redirected.includes(name) && !added.includes(name)),
  );
  const served = all.filter((name) => !redirected.includes(name));
  if (served.length === 0 && redirected.length > 0)
    throw usageError(
      `no name would be left to which ${redirected.join(' and ')} can be redirected: add the site's main name with --domain`,
    );
  return { domains: [...served, ...redirected], redirected };
}

/** The ports on which a site listens for the front. */
export interface InnerPorts {
  readonly https: number;
  readonly http: number;
}

export const flagsBehindFront = ({ https, http }: InnerPorts): Flags => ({
  '--host': ['127.0.0.1'],
  '--port': [String(https)],
  '--redirect-port': [String(http)],
  '--behind-front': ['true'],
});

const fixedFlagsOf = (name: string, domains: readonly string[], hasIpv6: boolean): Flags => ({
  '--server-names': [domains.join()],
  '--host': [hasIpv6 ? '::' : '0.0.0.0'],
  '--port': [String(httpsPort)],
  '--redirect-port': [String(httpPort)],
  '--tls-cert': [pairFileOf(name)],
  '--tls-key': [pairFileOf(name)],
  '--acme-webroot': [webrootOf(name)],
});

/** Leaves out what `--domain` sets, and what is refused without TLS. */
export function withoutDomains(flags: Flags): Flags {
  const names = [
    ...Object.keys(fixedFlagsOf('', [], true)),
    '--redirect-from',
    '--behind-front',
    '--http2',
    '--tls-ciphers',
  ];
  return Object.fromEntries(Object.entries(flags).filter(([flag]) => !names.includes(flag)));
}

interface FlagSources {
  readonly name: string;
  readonly domains: readonly string[];
  readonly redirected: readonly string[];
  readonly hadDomains: boolean;
  readonly hasIpv6: boolean;
  /** Absent for a site that has ports 443 and 80 itself. */
  readonly inner?: InnerPorts | undefined;
  /** The flags of the installed service that stay. */
  readonly kept: Flags;
  /** The flags of the command line. */
  readonly given: Flags;
}

/** The service's flags of `limpet start`. Throws LIMPET_USAGE if the command line contradicts `--domain`. */
export function chooseStartFlags(sources: FlagSources): Flags {
  const { name, domains, redirected, hadDomains, hasIpv6, inner, kept, given } = sources;
  if ('--behind-front' in given && inner === undefined)
    throw usageError('the install sets --behind-front itself, from the second site with --domain on: leave that out');
  if (domains.length === 0) return { ...(hadDomains ? withoutDomains(kept) : kept), ...given };
  const fixed = { ...fixedFlagsOf(name, domains, hasIpv6), ...(inner && flagsBehindFront(inner)) };
  const clashes = Object.keys(fixed).filter((flag) => flag in given && given[flag]?.join() !== fixed[flag]?.join());
  if (clashes.length > 0) {
    const drop = hadDomains ? `, or turn off HTTPS with --drop-domain ${domains.join()}` : '';
    throw usageError(`--domain ${domains.join()} sets ${clashes.join(' and ')} itself: leave that out${drop}`);
  }
  const { '--redirect-from': _, ...flags }: Flags = { ...kept, ...given, ...fixed };
  return {
    ...flags,
    '--http2': flags['--http2'] ?? ['true'],
    ...(redirected.length > 0 && { '--redirect-from': [redirected.join()] }),
  };
}
