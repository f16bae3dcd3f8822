import type { PoolPlan } from '@limpet/config';
import {
  type AffinityRequest,
  type AffinitySource,
  digest,
  idsInTarget,
  likelyIdsFromRequest,
  memoized,
  noUpstream,
  type PinTable,
  type SipKey,
  type Stickiness,
} from '@limpet/core';
import { networkOf } from '../http/addresses.ts';
import { avoidingBackups, chooseByHash } from './choose-upstream.ts';
import type { PoolVersions } from './pool-versions.ts';
import { hashValueFromRequest, routeOf, routesFromRequest, sessionIdsFromRequest } from './session-ids.ts';

/** A value that a stickiness method extracts from a request to identify the client. */
export interface AffinityKey {
  readonly by: AffinitySource;
  /** The digest under which the pin table stores it. */
  readonly key: string;
  /** The upstream that the value itself names, which may have left the pool. Null if only the pin table can tell. */
  readonly names: string | null;
  /** The tag of the upstream's address; null if the value names none. */
  readonly address: number | null;
  /** The upstream is chosen by hashing alone, so existing users cannot be told from new ones. */
  readonly isArithmetic: boolean;
  /** The idle timeout of its entry in the pin table. */
  readonly idleMs: number;
  /** A detected id in the query. The link may be another user's, and the next request may lack it. */
  readonly isInQuery?: true;
}

/** Returns all keys that one stickiness method finds in a request, the likeliest first. */
export type AffinityKeyExtractor = (request: AffinityRequest, nowMs: number) => readonly AffinityKey[];

/**
 * How long the pin table remembers a failover, for methods without their own timeout. It exceeds most session idle timeouts, so that a
 * recovered upstream does not get back users whose sessions are now elsewhere.
 */
export const movedIdleMs = 3 * 60 * 60 * 1000;

/** Keys are digests, so that no table or message contains a usable session id. */
export const affinityDigest = (rankKey: SipKey, pool: string, by: AffinitySource, shown: string): string =>
  digest(rankKey, `${pool} ${by} ${shown}`);

/** The first 32 bits of a digest. */
export function hashOf(key: string): number {
  let hash = 0;
  for (let at = 0; at < 8; at++) {
    const code = key.charCodeAt(at);
    hash = 16 * hash + (code < 0x61 ? code - 0x30 : code - 0x57);
  }
  return hash;
}

/** A number in [0, 1) that is always the same for a digest. */
export const drawOf = (key: string): number => hashOf(key) / 2 ** 32;

/** Methods that hash also choose the user's version by hash. The `insert` method is in inserted-cookie.ts. */
export function createKeyExtractor(
  method: Exclude<Stickiness, { readonly kind: 'insert' }>,
  pool: PoolPlan,
  versions: PoolVersions,
  rankKey: SipKey,
  table: PinTable,
): AffinityKeyExtractor {
  const keyOf = (shown: string): string => affinityDigest(rankKey, pool.name, method.kind, shown);
  const affinityKey = (
    { memo }: AffinityRequest,
    shown: string,
    names: string | null,
    idleMs = movedIdleMs,
  ): AffinityKey => ({
    by: method.kind,
    key: memoized(memo, keyOf, shown),
    names,
    address: null,
    isArithmetic: false,
    idleMs,
  });
  const byHash = (shown: string, request: AffinityRequest): AffinityKey => {
    const { by, key, idleMs } = affinityKey(request, shown, null);
    const { version } = versions.choose(request, pool.upstreams, drawOf(key));
    const names =
      chooseByHash(avoidingBackups(versions.upstreamsOf(version, pool.upstreams)), key, rankKey)?.name ?? null;
    return { by, key, names, address: null, isArithmetic: true, idleMs };
  };
  switch (method.kind) {
    case 'route':
      return (request) =>
        routesFromRequest(method, request).flatMap((id) => {
          const route = routeOf(id, method.separator);
          return route === null ? [] : affinityKey(request, id, route);
        });
    case 'learn':
      return (request) =>
        sessionIdsFromRequest(method, request).map((id) => affinityKey(request, id, null, method.idleMs));
    case 'detect': {
      // Only ids learned from a response count. Other id-like values would pin users to the first upstream that they happened to reach.
      const setAt = ({ key }: AffinityKey, nowMs: number): number => {
        const pin = table.find(key, nowMs);
        return pin === null || pin.upstream === noUpstream ? 0 : pin.setAt;
      };
      const pinned = (request: AffinityRequest, ids: readonly string[], nowMs: number): readonly AffinityKey[] =>
        ids
          .map((id) => affinityKey(request, id, null, method.idleMs))
          .map((found) => ({ found, at: setAt(found, nowMs) }))
          .filter(({ at }) => at > 0)
          .sort((a, b) => b.at - a.at)
          .map(({ found }) => found);
      return (request, nowMs) => {
        const ids = likelyIdsFromRequest(request);
        const keys = ids.length === 0 ? [] : pinned(request, ids, nowMs);
        if (keys.length > 0 || request.isPlainTarget === true) return keys;
        const inQuery = idsInTarget(request).map(({ id }) => id);
        return pinned(request, inQuery, nowMs).map((key) => ({ ...key, isInQuery: true }));
      };
    }
    case 'hash':
      return (request) => {
        const value = hashValueFromRequest(method, request);
        return value === null ? [] : [byHash(value, request)];
      };
    case 'ip':
      return (request) => {
        const network = networkOf(request.address, method.bits4, method.bits6);
        return [method.idleMs === null ? byHash(network, request) : affinityKey(request, network, null, method.idleMs)];
      };
  }
}
