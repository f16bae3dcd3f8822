import {
  type ConfiguredHeaders,
  defaultPool,
  type HealthCheck,
  hostOfUpstream,
  mainVersion,
  noVersionRules,
  type Stickiness,
  type Store,
  type UpstreamPlan,
  upstreamSocketOf,
  type VersionRules,
} from '@limpet/core';
import { type FieldsOf, fieldsOf } from '../parsing/fields.ts';
import { type PoolSettings, poolOptions } from './pool-options.ts';
import type { PoolConfig } from './pools-reader.ts';

/** `plan` gives these options the names and the order under which `options.json` stores them. A new option needs no entry here. */
const translated = [
  'upstream',
  'stickiness',
  'versions',
  'failback',
  'healthCheck',
  'slowStart',
  'upstreamTimeout',
  'bufferChunked',
  'upstreamHost',
  'upstreamPath',
  'proxyRedirect',
  'requestHeader',
  'responseHeader',
  'upstreamCiphers',
  'upstreamCa',
  'upstreamVerify',
] as const;

type PassedOptions = Omit<typeof poolOptions, (typeof translated)[number]>;

const passedOptions = Object.fromEntries(
  Object.entries(poolOptions).filter(([name]) => !translated.some((one) => one === name)),
) as PassedOptions;

/** A group of interchangeable upstreams, and the requests that go to it. Each option that is not `translated` is a field of it, as in `Config`. */
export interface PoolPlan extends Partial<FieldsOf<PassedOptions>> {
  readonly name: string;
  /** The host names that it serves; `*.example.org` matches subdomains. Empty: any host. */
  readonly hosts: readonly string[];
  /** Path prefixes, whole segments; none: any path. The longest that fits decides between pools. */
  readonly paths: readonly string[];
  readonly upstreams: readonly UpstreamPlan[];
  /** In order of preference: the first that names an upstream decides. None: the better of two random choices. */
  readonly stickiness: readonly Stickiness[];
  /** Whether users return to their upstream when it recovers. Otherwise they stay where the failover sent them. */
  readonly failback: boolean;
  /** Null: passive health checks only. */
  readonly check: HealthCheck | null;
  /** A recovered upstream's share of new clients ramps up over this time. */
  readonly slowStartMs: number;
  /** A file of CA certificates to trust for https upstreams, in addition to Node's own; or null. */
  readonly caFile: string | null;
  /** False: certificates of https upstreams are not verified. */
  readonly isVerified: boolean;
  /** Which version new users see; absent: the main one. */
  readonly versions?: VersionRules;
  /** OpenSSL's cipher list for https upstreams; absent: suites with forward secrecy. */
  readonly ciphers?: string;
  /** Time limit for the response head; 0: none. Absent: the same as for the app's nodes. */
  readonly timeoutMs?: number;
  /** A chunked request body is read whole, up to this many bytes, and sent with its length. Absent: it is streamed. */
  readonly bufferChunked?: number;
  /** The Host header for upstreams, or `hostOfUpstream`. Absent: the client's. */
  readonly upstreamHost?: string;
  /** Replaces the matched prefix of `paths`. It has no trailing slash, so the root is empty. Absent: the path is unchanged. */
  readonly upstreamPath?: string;
  /** Redirects are forwarded unchanged, even if they name the upstream's own address. */
  readonly keepsRedirects?: boolean;
  readonly requestHeaders?: ConfiguredHeaders;
  readonly responseHeaders?: ConfiguredHeaders;
}

type PoolsInput = PoolSettings & { readonly pools: readonly PoolConfig[] };

/** All pools of external upstreams, in the order of the configuration. */
export function planPools(settings: PoolsInput): readonly PoolPlan[] {
  const pools = settings.pools.map((pool) => plan(pool, settings));
  if (settings.upstream.length === 0) return pools;
  const all: PoolConfig = { ...settings, name: defaultPool, hosts: [], paths: [] };
  return [...pools, plan(all, settings)];
}

function plan(pool: PoolConfig, all: PoolSettings): PoolPlan {
  const own: PoolSettings = {
    ...all,
    ...Object.fromEntries(Object.entries(pool).filter(([, value]) => value !== null)),
  };
  const { healthCheck: check, versions, upstreamCiphers: ciphers, upstreamHost: host, upstreamPath: path } = own;
  const hasCheckHost = host !== 'preserve' && host !== hostOfUpstream;
  return {
    name: pool.name,
    hosts: pool.hosts,
    paths: pool.paths,
    upstreams: pool.upstream ?? [],
    stickiness: own.stickiness,
    failback: own.failback,
    check: check === 'off' ? null : { ...(hasCheckHost && { host }), ...check },
    slowStartMs: own.slowStart,
    caFile: own.upstreamCa,
    isVerified: own.upstreamVerify === 'on',
    ...(versions !== null && { versions }),
    ...(ciphers !== null && { ciphers }),
    timeoutMs: own.upstreamTimeout,
    ...(own.bufferChunked > 0 && { bufferChunked: own.bufferChunked }),
    ...(host !== 'preserve' && { upstreamHost: host }),
    ...(path !== null && { upstreamPath: path.replace(/\/+$/, '') }),
    ...(own.proxyRedirect === 'off' && { keepsRedirects: true }),
    ...(own.requestHeader !== null && { requestHeaders: own.requestHeader }),
    ...(own.responseHeader !== null && { responseHeaders: own.responseHeader }),
    ...fieldsOf(passedOptions, own),
  };
}

/** Finds duplicate pool names, pools shadowed by another with the same host and path, and version problems. */
export function findPoolProblems(settings: PoolsInput): readonly string[] {
  const problems: string[] = [];
  if (settings.upstream.length > 0 && settings.pools.some(({ name }) => name === defaultPool))
    problems.push(
      `pools has a pool called ${defaultPool}, which is also the name of the pool that upstream creates: move upstream into pools, under another name`,
    );
  const taken = new Map<string, string>();
  for (const { name, hosts, paths, check, upstreams } of planPools(settings)) {
    if (check?.port !== undefined && upstreams.some(({ url }) => upstreamSocketOf(url) !== null))
      problems.push(`pool ${name}: its health check has a port, which an upstream on a Unix socket cannot have`);
    for (const place of placesOf(hosts, paths)) {
      const first = taken.getOrInsert(place, name);
      if (first !== name) problems.push(`pools ${first} and ${name} both have ${place}: nothing would reach ${name}`);
    }
  }
  return [...problems, ...planPools(settings).flatMap(findVersionProblems)];
}

/** The app gets the requests that match no pool, so no pool may match everything. Its messages may need Redis. */
export function findAppProblems(
  settings: PoolsInput & { readonly store?: Store; readonly allMachines?: boolean },
): readonly string[] {
  const { store, allMachines } = settings;
  if (allMachines && (typeof store !== 'object' || store.place.kind === 'memcached'))
    return ['--all-machines sends messages through Redis: pass --store redis://…, or leave it out'];
  const greedy = planPools(settings).find(
    ({ hosts, paths }) => hosts.length === 0 && placesOf([], paths).includes(all),
  );
  if (greedy === undefined) return [];
  const wanted = 'start one or the other, or give the pool hosts or paths of its own, under pools';
  return [`pool ${greedy.name} takes every request, so nothing would reach the app: ${wanted}`];
}

/** The route that matches every request. */
const all = 'any host with /';

const placesOf = (hosts: readonly string[], paths: readonly string[]): readonly string[] =>
  (hosts.length > 0 ? hosts : ['any host']).flatMap((host) =>
    (paths.length > 0 ? paths : ['/']).map((path) => `${host} with ${path.replace(/(?<=.)\/+$/, '')}`),
  );

/** Finds settings under which users would not keep their version, or a name would be ambiguous. */
function findVersionProblems({
  name: pool,
  upstreams,
  stickiness,
  versions: { shares } = noVersionRules,
}: PoolPlan): readonly string[] {
  const names = new Set(upstreams.map(({ version = mainVersion }) => version));
  const shared = Object.keys(shares);
  const problems = shared
    .filter((version) => version === mainVersion || !names.has(version))
    .map((version) =>
      version === mainVersion
        ? `versions has a share for ${mainVersion}, which gets all remaining users: leave it out`
        : `versions has a share for ${version}, but no upstream runs that version: give one "version: ${version}"`,
    );
  if (names.size > 1 && !names.has(mainVersion)) {
    const which = [...names].join(' and ');
    problems.push(
      `its upstreams run the versions ${which}, so none is left for the users outside those shares: remove the version from some upstreams`,
    );
  }
  if (names.size > 1) {
    for (const { name } of upstreams.filter((one) => names.has(one.name)))
      problems.push(`${name} is an upstream and a version: links and commands could not tell them apart`);
  }
  const forgetful = stickiness.find(isForgetful);
  if (shared.length > 0 && (forgetful !== undefined || stickiness.length === 0)) {
    const how = forgetful === undefined ? 'none' : forgetful.kind === 'ip' ? 'ip;idle=0' : forgetful.kind;
    problems.push(
      `versions has shares, but stickiness ${how} does not remember users, so users would switch versions when the shares change: use insert, learn, route or ip, or choose versions by header or cookie only`,
    );
  }
  return problems.map((problem) => `pool ${pool}: ${problem}`);
}

/** These methods hash with the current shares, so they cannot remember a user's version. */
const isForgetful = (way: Stickiness): boolean => way.kind === 'hash' || (way.kind === 'ip' && way.idleMs === null);
