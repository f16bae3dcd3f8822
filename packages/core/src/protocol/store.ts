import { attempt } from '../base/attempt.ts';

/** One server of a repository. */
export interface RepositoryHost {
  readonly host: string;
  readonly port: number;
}

/** A parsed repository URL, including its credentials. */
export interface RepositoryAddress {
  readonly kind: 'redis' | 'memcached';
  readonly isTls: boolean;
  readonly username: string | null;
  readonly password: string | null;
  readonly hosts: readonly RepositoryHost[];
  readonly database: number;
  /** The hosts are members of one Redis Cluster. */
  readonly isCluster: boolean;
  /** The hosts are Sentinels, which know the master of this name. */
  readonly sentinel: string | null;
  /** For Sentinels with another login than the master. */
  readonly sentinelLogin?: { readonly username: string; readonly password: string };
  /** Goes before every key. */
  readonly prefix?: string;
}

const schemes: { readonly [scheme: string]: Pick<RepositoryAddress, 'kind' | 'isTls'> & { readonly port: number } } = {
  redis: { kind: 'redis', isTls: false, port: 6379 },
  rediss: { kind: 'redis', isTls: true, port: 6379 },
  memcached: { kind: 'memcached', isTls: false, port: 11_211 },
};
const sentinelPort = 26_379;
const hostsMax = 64;
/** Matches a `--store` value that names a module. The path was made absolute when the settings were read. */
export const modulePattern = /^(?!\w{2,20}:).*\.[cm]?[jt]s$/;

/** The operator's own module that exports a Redis client. */
export interface ClientModule {
  readonly kind: 'module';
  readonly file: string;
}

/**
 * A central session repository, given by URL or by client module. Its string and JSON forms omit the credentials, so it is safe to log.
 * Only `place` and `reveal` expose them, for the code that connects.
 */
export class Repository {
  readonly #url: string;
  readonly #place: RepositoryAddress | ClientModule;

  private constructor(url: string, place: RepositoryAddress | ClientModule) {
    this.#url = url;
    this.#place = place;
  }

  /** Returns the repository or an error message. The message never contains credentials. */
  static parse(url: string): Repository | string {
    if (modulePattern.test(url)) return new Repository(url, { kind: 'module', file: url });
    const place = parsePlace(url);
    return typeof place === 'string' ? place : new Repository(url, place);
  }

  get place(): RepositoryAddress | ClientModule {
    return this.#place;
  }

  reveal(): string {
    return this.#url;
  }

  toString(): string {
    if (this.#place.kind === 'module') return this.#place.file;
    const { kind, isTls, hosts, database, isCluster, sentinel, prefix } = this.#place;
    const servers = hosts.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`).join(',');
    const query = [isCluster && 'cluster', sentinel && `sentinel=${sentinel}`, prefix && `prefix=${prefix}`];
    const how = query.some(Boolean) ? `?${query.filter(Boolean).join('&')}` : '';
    return `${kind}${isTls ? 's' : ''}://${servers}${database === 0 ? '' : `/${database}`}${how}`;
  }

  toJSON(): string {
    return this.toString();
  }
}

/**
 * Where sessions are stored.
 * - `buddy`: in the session log, from which another node takes them over after a crash.
 * - `memory`: the same without that takeover, so sessions end when their node dies.
 * - `sealed`: in the client's cookie.
 * - A Repository: there, with a cache in each node.
 */
export type Store = 'buddy' | 'memory' | 'sealed' | Repository;

/** What happens while the repository is unavailable. With `fail`, no change is acknowledged that it has not stored. */
export type StoreTrouble = 'fail' | 'serve-from-memory';

/** Why a repository has rejected a command, and the error that the client gets. */
export const storeRejections = {
  'store-full': 'LIMPET_STORE_FULL',
  'store-read-only': 'LIMPET_STORE_READ_ONLY',
  'store-rejected': 'LIMPET_STORE_REJECTED',
} as const;

export type StoreRejection = keyof typeof storeRejections;

export const isStoreRejection = (text: string): text is StoreRejection => Object.hasOwn(storeRejections, text);

/** The store that `text` names, or what is wrong with it. */
export function parseStore(text: string): Store | { readonly why: string } {
  if (text === 'buddy' || text === 'memory' || text === 'sealed') return text;
  const repository = Repository.parse(text);
  return typeof repository === 'string' ? { why: repository } : repository;
}

function parsePlace(url: string): RepositoryAddress | string {
  const [, name = '', rest = ''] = /^([a-z]{1,20}):\/\/(.*)$/.exec(url) ?? [];
  const scheme = Object.hasOwn(schemes, name) ? schemes[name] : undefined;
  if (scheme === undefined) {
    const known = Object.keys(schemes).map((one) => `${one}://`);
    return `a store is buddy, memory, sealed, a URL that begins with ${known.join(', ')}, or a module that exports a Redis client`;
  }
  // The rest of that password would be taken for the host, and shown.
  if (/[?&]sentinel\w+=.*@/.test(rest)) return 'write an @ in the Sentinel credentials as %40';
  const at = rest.lastIndexOf('@');
  const [, servers = '', path = '', query = ''] =
    /^([^/?#]*)(?:\/([^?#]*))?(?:\?([^#]*))?$/.exec(rest.slice(at + 1)) ?? [];
  const [username, password] = rest.slice(0, Math.max(0, at)).split(/:(.*)/s);
  const how = parseQuery(query);
  if (typeof how === 'string') return how;
  const hosts = servers
    .split(',')
    .map((server) => parseHost(server, how.sentinel === null ? scheme.port : sentinelPort));
  if (hosts.length > hostsMax || !hosts.every((host) => host !== null))
    return `the part after ${name}:// must be a host, or a host and a port, or several of those separated by commas`;
  const isMany = scheme.kind === 'redis' && hosts.length > 1 && !how.isCluster && how.sentinel === null;
  if (isMany)
    return 'several Redis servers are a Cluster (add ?cluster) or Sentinels (add ?sentinel=<name of the master>)';
  if (!/^\d{0,4}$/.test(path)) return 'the path of the URL must be a database number, such as /1';
  const database = Number(path);
  if (database > 0 && (how.isCluster || scheme.kind === 'memcached')) return 'there is only database 0 there';
  return {
    kind: scheme.kind,
    isTls: scheme.isTls,
    hosts,
    database,
    ...how,
    username: decodePart(username),
    password: decodePart(password),
  };
}

function parseQuery(
  query: string,
): Pick<RepositoryAddress, 'isCluster' | 'sentinel' | 'sentinelLogin' | 'prefix'> | string {
  // Not URLSearchParams, which reads a + in a password as a space.
  const pairs = query === '' ? [] : query.split('&').map((pair) => pair.split(/=(.*)/s, 2));
  const given: Record<string, string> = Object.fromEntries(pairs.map(([name, value = '']) => [name, value]));
  const { cluster, sentinel, sentinelUsername, sentinelPassword, prefix: written, ...others } = given;
  const isRight =
    sentinel === undefined
      ? /^(?:true)?$/.test(cluster ?? '') && (sentinelUsername ?? sentinelPassword) === undefined
      : /^[\w.-]{1,100}$/.test(sentinel) && cluster === undefined;
  if (!isRight || Object.keys(others).length > 0)
    return "the URL's query accepts prefix=<text>, and either cluster or sentinel=<name of the master>, joined by &; with sentinel, it also accepts sentinelUsername= and sentinelPassword=";
  const prefix = decodePart(written);
  // Braces would choose the slot in a Cluster.
  if (written !== undefined && !/^[\w.:/-]{1,100}$/.test(prefix ?? ''))
    return 'a prefix has 1 to 100 letters, digits and characters of _.:/-, as in prefix=shop:';
  const [username, password] = [decodePart(sentinelUsername), decodePart(sentinelPassword)];
  if (password === null && username !== null) return 'sentinelUsername needs a sentinelPassword';
  return {
    isCluster: cluster !== undefined,
    sentinel: sentinel ?? null,
    ...(password !== null && { sentinelLogin: { username: username ?? 'default', password } }),
    ...(prefix !== null && { prefix }),
  };
}

function parseHost(text: string, usual: number): RepositoryHost | null {
  const [, six, name, port] = /^(?:\[([0-9a-fA-F:.]+)\]|([0-9A-Za-z._-]+))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const host = six ?? name;
  const number = port === undefined ? usual : Number(port);
  return host === undefined || number < 1 || number > 65_535 ? null : { host, port: number };
}

/** Decodes a part of the URL. Text that is not valid percent-encoding is taken literally. */
const decodePart = (text: string | undefined): string | null =>
  text ? attempt(() => decodeURIComponent(text), text) : null;

/** From the least to the most alarming. */
const places = ['store', 'limpet', 'unknown', 'memory'] as const;

/** Where an app keeps its sessions, as far as its workers have seen. */
export interface AppSessions {
  /**
   * `limpet`: in the cluster's store. `store`: in one that the app has chosen. `memory`: in each worker, with which they end. `unknown`:
   * the app sets session ids, and may keep the data anywhere.
   */
  readonly keptIn: (typeof places)[number];
  /** For `memory` and `unknown`: what that means for users, the cause and the remedy. */
  readonly warning: string | null;
  /** From a worker only: for each adopted cookie, digests of the secrets that the app signs it with. */
  readonly secrets?: readonly (readonly [cookie: string, digests: readonly string[]])[];
}

/** Something beside its sessions that an app keeps in each process. */
export interface MemoryFinding {
  /** What that means for users, and the remedy. */
  readonly text: string;
  /** It goes wrong with a single node too, at a restart or a deploy. */
  readonly withOneNode: boolean;
  /** It is data of users, which they lose when they are sent to another worker. */
  readonly isUserData?: true;
}

/** The finding that promises least; of equal ones, the first. Null if there is none. */
export function worstOf(findings: Iterable<AppSessions | null | undefined>): AppSessions | null {
  let worst: AppSessions | null = null;
  for (const found of findings) {
    if (found && (worst === null || places.indexOf(found.keptIn) > places.indexOf(worst.keptIn))) worst = found;
  }
  return worst;
}
