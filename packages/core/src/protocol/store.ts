/** One server of a repository. */
export interface RepositoryHost {
  readonly host: string;
  readonly port: number;
}

/** What the URL of a repository says, secrets included. */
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
}

const schemes: { readonly [scheme: string]: Pick<RepositoryAddress, 'kind' | 'isTls'> & { readonly port: number } } = {
  redis: { kind: 'redis', isTls: false, port: 6379 },
  rediss: { kind: 'redis', isTls: true, port: 6379 },
  memcached: { kind: 'memcached', isTls: false, port: 11_211 },
};
const sentinelPort = 26_379;
const hostsMax = 64;
/** Whoever reads settings has made the path absolute. */
export const modulePattern = /^(?!\w{2,20}:).*\.[cm]?[jt]s$/;

/** A module that brings the client of a Redis server: the operator's own. */
export interface ClientModule {
  readonly kind: 'module';
  readonly file: string;
}

/**
 * A central repository of sessions, named by its URL, or by the module that brings a client for it. Written out, logged or made into JSON it shows no name, no password
 * and no query; only `place` and `reveal` do, for whoever connects.
 */
export class Repository {
  readonly #url: string;
  readonly #place: RepositoryAddress | ClientModule;

  private constructor(url: string, place: RepositoryAddress | ClientModule) {
    this.#url = url;
    this.#place = place;
  }

  /** The repository at `url`, or what is wrong with it, in words that hold nothing of it but its scheme, hosts and options. */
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
    const { kind, isTls, hosts, database, isCluster, sentinel } = this.#place;
    const servers = hosts.map(({ host, port }) => `${host.includes(':') ? `[${host}]` : host}:${port}`).join(',');
    const how = isCluster ? '?cluster' : sentinel === null ? '' : `?sentinel=${sentinel}`;
    return `${kind}${isTls ? 's' : ''}://${servers}${database === 0 ? '' : `/${database}`}${how}`;
  }

  toJSON(): string {
    return this.toString();
  }
}

/**
 * Where sessions live. `buddy`: with their node and a copy of it; `memory`: with their node; `sealed`: with their client, in
 * its cookie; else in a repository, with a node's memory in front of it.
 */
export type Store = 'buddy' | 'memory' | 'sealed' | Repository;

/** What becomes of sessions while their repository does not answer. `fail`: nothing is promised that it does not have. */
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
    return `a store is buddy, memory, sealed, a URL that begins with ${known.join(', ')}, or a module that exports a client of Redis`;
  }
  // The rest of that password would be taken for the host, and shown.
  if (/[?&]sentinel\w+=.*@/.test(rest)) return 'write an @ in the login of the Sentinels as %40';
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
    return `the part after ${name}:// wants a host, or a host and a port, with commas between several`;
  const isMany = scheme.kind === 'redis' && hosts.length > 1 && !how.isCluster && how.sentinel === null;
  if (isMany)
    return 'several Redis servers are a Cluster (add ?cluster) or Sentinels (add ?sentinel=<name of the master>)';
  if (!/^\d{0,4}$/.test(path)) return 'the path of the URL is the number of a database, such as /1';
  const database = Number(path);
  if (database > 0 && (how.isCluster || scheme.kind === 'memcached')) return 'there is only database 0 there';
  return {
    ...{ kind: scheme.kind, isTls: scheme.isTls, hosts, database, ...how },
    username: decodePart(username),
    password: decodePart(password),
  };
}

function parseQuery(query: string): Pick<RepositoryAddress, 'isCluster' | 'sentinel' | 'sentinelLogin'> | string {
  if (query === '') return { isCluster: false, sentinel: null };
  if (/^cluster(?:=true)?$/.test(query)) return { isCluster: true, sentinel: null };
  // Not URLSearchParams, which reads a + in a password as a space.
  const pairs = query.split('&').map((pair) => pair.split(/=(.*)/s, 2));
  const { sentinel = '', sentinelUsername, sentinelPassword, ...others } = Object.fromEntries(pairs);
  if (!/^[\w.-]{1,100}$/.test(sentinel) || Object.keys(others).length > 0)
    return 'after the ? of the URL stands cluster or sentinel=<name of the master>, which &sentinelUsername= and &sentinelPassword= may follow';
  const [username, password] = [decodePart(sentinelUsername), decodePart(sentinelPassword)];
  if (password === null)
    return username === null ? { isCluster: false, sentinel } : 'sentinelUsername needs a sentinelPassword';
  return { isCluster: false, sentinel, sentinelLogin: { username: username ?? 'default', password } };
}

function parseHost(text: string, usual: number): RepositoryHost | null {
  const [, six, name, port] = /^(?:\[([0-9a-fA-F:.]+)\]|([0-9A-Za-z._-]+))(?::(\d{1,5}))?$/.exec(text) ?? [];
  const host = six ?? name;
  const number = port === undefined ? usual : Number(port);
  return host === undefined || number < 1 || number > 65_535 ? null : { host, port: number };
}

/** A password may hold any character, percent-encoded; one that was written as it is stays so. */
function decodePart(text: string | undefined): string | null {
  if (text === undefined || text === '') return null;
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}
