import { unescape as decodeLeniently } from 'node:querystring';
import type { PoolPlan } from '@limpet/config';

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
  const name = hostNameOf(host);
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

/** Whether the paths of a pool for this host cover a file. The file's `path` is decoded, so the pools' paths are decoded too. */
export const isPoolFile = (pools: readonly Pick<PoolPlan, 'hosts' | 'paths'>[], host: string, path: string): boolean =>
  pools.some(
    ({ hosts, paths }) =>
      fitPath(
        paths.map((one) => decodeLeniently(one)),
        path,
      ) > 0 && fitHost(hosts, hostNameOf(host)) >= 0,
  );

/** How exactly a pool's host and path fit; -1: not at all. */
interface MatchScore {
  readonly host: number;
  readonly path: number;
}

/** Longer than any host name, so an exact match beats every wildcard. */
const exact = 1_000;

/** The name in a Host header, in lower case, and without its port or a final dot. */
export const hostNameOf = (host: string): string => host.toLowerCase().replace(/\.?(?::\d*)?$/, '');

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
