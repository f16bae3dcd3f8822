import type { PoolPlan } from '@limpet/config';
import {
  acceptsNewSessions,
  cookieValuesMax,
  keyOfSignedPair,
  type Member,
  type NodeId,
  parseSessionId,
  placementRingOf,
  primaryOf,
  type Rank,
  readCookie,
  type SessionId,
  type SipKey,
  sessionIdCharacters,
  unsigned,
  type View,
  type Weights,
} from '@limpet/core';

/**
 * The pool that serves this host and path, or null. The most specific host wins (exact name, then `*.`, then any host), then the longest
 * path, then the first in the list. `host`: the Host header. `path`: the raw request target. `..` and `%2F` are left to the upstream,
 * because pool paths are not access control.
 */
export function choosePool<Pool extends Pick<PoolPlan, 'hosts' | 'paths'>>(
  pools: readonly Pool[],
  request: { readonly host: string; readonly path: string },
): Pool | null {
  // Fast path: most clusters have no pool, or one for all requests.
  const [first] = pools;
  if (first === undefined) return null;
  if (pools.length === 1 && first.hosts.length === 0 && first.paths.length === 0) return first;
  const { host, path } = request;
  const name = nameOf(host);
  let best: Pool | null = null;
  let bestFit: MatchScore = { host: 0, path: -1 };
  for (const pool of pools) {
    const fit = { host: fitHost(pool.hosts, name), path: fitPath(pool.paths, path) };
    if (fit.host < 0 || fit.path < 0) continue;
    const isBetter = fit.host > bestFit.host || (fit.host === bestFit.host && fit.path > bestFit.path);
    if (best !== null && !isBetter) continue;
    best = pool;
    bestFit = fit;
  }
  return best;
}

/** How exactly a pool's host and path fit; -1: not at all. */
interface MatchScore {
  readonly host: number;
  readonly path: number;
}

/** Longer than any host name, so an exact match beats every wildcard. */
const exact = 1_000;

const nameOf = (host: string): string => host.toLowerCase().replace(/:\d*$/, '').replace(/\.$/, '');

function fitHost(hosts: readonly string[], name: string): number {
  let fit = hosts.length === 0 ? 0 : -1;
  for (const host of hosts) {
    const wanted = host.toLowerCase();
    if (wanted === name) return exact;
    // `*.example.org` matches all subdomains, but not example.org itself.
    if (wanted.startsWith('*.') && name.endsWith(wanted.slice(1))) fit = Math.max(fit, wanted.length);
  }
  return fit;
}

/** The start of `path` that the longest of these prefixes matches, without a trailing slash. */
export const matchedPrefix = (paths: readonly string[], path: string): string =>
  path.slice(0, Math.max(0, fitPath(paths, path)));

function fitPath(paths: readonly string[], path: string): number {
  let fit = paths.length === 0 ? 0 : -1;
  for (const prefix of paths) {
    const whole = prefix.replace(/\/+$/, '');
    if (!path.startsWith(whole)) continue;
    // `/shop` matches `/shop/cart` and `/shop;jsessionid=…`, but not `/shopping`.
    const next = path[whole.length];
    if (next === undefined || next === '/' || next === '?' || next === ';') fit = Math.max(fit, whole.length);
  }
  return fit;
}

/** Where a request goes, and why. `session`: the session's primary. `load`: the less busy of two random members. */
export type Route =
  | { readonly kind: 'member'; readonly member: Member; readonly by: 'session' | 'load' }
  /** No member may take it in this view. */
  | { readonly kind: 'none' };

/** Immutable, so that a balancer switches to a new view with one assignment. */
export interface RoutingTable {
  readonly view: View;
  /** By version slot: members for requests without a session. */
  readonly open: ReadonlyMap<number, readonly NodeId[]>;
  readonly rank: Rank;
}

/** A suspect member gets no new sessions, unless all members of its version slot are suspect. */
export function planRoutes(view: View, rank: Rank, isSuspect: (member: Member) => boolean = () => false): RoutingTable {
  const primaries = view.ring.filter((node) => acceptsNewSessions(view, node));
  const open = new Map<number, readonly NodeId[]>();
  for (const node of primaries) {
    const versionSlot = view.members[node]?.arm ?? 0;
    open.set(versionSlot, [...(open.get(versionSlot) ?? []), node]);
  }
  for (const [versionSlot, nodes] of open) {
    const sound = nodes.filter((node) => {
      const member = view.members[node];
      return member !== undefined && !isSuspect(member);
    });
    if (sound.length > 0) open.set(versionSlot, sound);
  }
  return { view, open, rank };
}

/** Members that a request without a session may go to: those of its version slot, else of the main one, else any. */
export function openTo({ open, view }: RoutingTable, versionSlot: number | null): readonly NodeId[] {
  const main = view.homing?.main ?? 0;
  return open.get(versionSlot ?? main) ?? open.get(main) ?? [...open.values()].flat();
}

export interface SessionlessRequest {
  /** The version chosen for the user; null for the main one. */
  readonly versionSlot: number | null;
  /** A member that has just failed. It is chosen only if there is no other. */
  readonly avoid: NodeId | null;
}

/**
 * Picks the member for one attempt. A request with a session goes to its primary, regardless of load. Any other goes to the less busy of
 * two random members, relative to their weights. `draws`: two numbers in [0, 1).
 */
export function decideRoute(
  table: RoutingTable,
  id: SessionId | null,
  inFlight: (member: Member) => number,
  draws: readonly [number, number],
  { versionSlot, avoid }: SessionlessRequest = { versionSlot: null, avoid: null },
): Route {
  const { view, rank } = table;
  if (id !== null) return memberOf(table, primaryOf(rank, view, id), 'session');
  const all = openTo(table, versionSlot);
  const weights = placementRingOf(view).rules.weights;
  const first = drawBy(weights, all, draws[0], avoid, null) ?? drawBy(weights, all, draws[0], null, null);
  // The second draw is among the others, so that two members are compared whenever there are two.
  const second = drawBy(weights, all, draws[1], avoid, first) ?? first;
  const a = memberOf(table, first, 'load');
  const b = memberOf(table, second, 'load');
  if (a.kind === 'none' || b.kind === 'none') return a;
  const loadA = inFlight(a.member) / (weights[a.member.id] ?? 1);
  return inFlight(b.member) / (weights[b.member.id] ?? 1) < loadA ? b : a;
}

/** A weighted random choice among the nodes but two; null if none is left. */
function drawBy(
  weights: Weights,
  nodes: readonly NodeId[],
  draw: number,
  avoid: NodeId | null,
  drawn: NodeId | null,
): NodeId | null {
  let sum = 0;
  for (const node of nodes) if (node !== avoid && node !== drawn) sum += weights[node] ?? 1;
  let left = draw * sum;
  let chosen: NodeId | null = null;
  for (const node of nodes) {
    if (node === avoid || node === drawn) continue;
    chosen = node;
    left -= weights[node] ?? 1;
    if (left < 0) break;
  }
  return chosen;
}

function memberOf(table: RoutingTable, node: NodeId | null, by: 'session' | 'load'): Route {
  const member = node === null ? undefined : table.view.members[node];
  return member === undefined ? { kind: 'none' } : { kind: 'member', member, by };
}

/** How session ids are found: names as configured, every key that verifies. */
export interface SessionNames {
  readonly cookieName: string;
  /** Lower case; null when ids travel in cookies only. */
  readonly headerName: string | null;
  readonly macKeys: readonly SipKey[];
}

/**
 * The session id of a request, or null. Tries the header, then the first cookie with a valid MAC, which the app's session middleware may
 * have signed too. An invalid id is ignored: it is never ranked, looked up or passed on.
 */
export const findSession = (
  headerValue: string | undefined,
  cookie: string | undefined,
  names: SessionNames,
): SessionId | null => findSessions(headerValue, cookie, names)[0] ?? null;

/** All distinct valid ids, those of the cluster's cookie first. A browser has several cookies of one name after a release has changed their domain or path. */
export function findSessions(
  headerValue: string | undefined,
  cookie: string | undefined,
  names: SessionNames,
): readonly SessionId[] {
  const fromHeader = headerValue === undefined ? null : parseSessionId(headerValue.trim(), names.macKeys);
  if (fromHeader !== null) return [fromHeader];
  const found: SessionId[] = [];
  for (const value of readCookie(cookie, names.cookieName)) {
    const id = parseSessionId(unsigned(value), names.macKeys);
    if (id !== null && !found.includes(id)) found.push(id);
  }
  if (cookie !== undefined) addSignedIds(cookie, names.macKeys, found);
  return found;
}

/** The version of an id makes its first character one of these. */
const signedId = /[E-H][\w-]{39}\.(?=[\w+/%-]{16})/y;

/**
 * The middleware of an unchanged app names its cookie as it likes, and writes the id, a dot and its own signature. So these ids are found
 * by their MAC under any name, also before the app has loaded its middleware.
 */
function addSignedIds(cookie: string, macKeys: readonly SipKey[], found: SessionId[]): void {
  const paired = parseSessionId(keyOfSignedPair(cookie) ?? '', macKeys);
  if (paired !== null && !found.includes(paired)) found.push(paired);
  let checks = 0;
  for (let dot = cookie.indexOf('.', sessionIdCharacters); dot !== -1; dot = cookie.indexOf('.', dot + 1)) {
    signedId.lastIndex = dot - sessionIdCharacters;
    if (!signedId.test(cookie)) continue;
    const id = parseSessionId(cookie.slice(dot - sessionIdCharacters, dot), macKeys);
    if (id !== null && !found.includes(id)) found.push(id);
    checks += 1;
    if (checks === cookieValuesMax) return;
  }
}
