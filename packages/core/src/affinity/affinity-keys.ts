import { digest } from '../base/digest.ts';
import type { SipKey } from '../base/siphash.ts';
import { noUpstream, type PinTable } from '../upstreams/pin-table.ts';
import type { PoolPlan, Stickiness } from '../upstreams/pool.ts';
import type { AffinityRequest, AffinitySource } from './affinity-request.ts';
import { chooseByHash } from './choose-by-hash.ts';
import { likelyIdsFromRequest } from './detected-ids.ts';
import { memoized } from './memo.ts';
import { networkOf } from './network.ts';
import type { PoolVersions } from './pool-versions.ts';
import { hashValueFromRequest, routeOf, routesFromRequest, sessionIdsFromRequest } from './request-ids.ts';

/** What a method of stickiness finds in a request. */
export interface AffinityKey {
  readonly by: AffinitySource;
  /** What the pin table knows it by. */
  readonly key: string;
  /** The upstream that it names without the table; null: only the table can know. The pool may have lost that upstream. */
  readonly names: string | null;
  /** The tag of the address there; null: it names none. */
  readonly address: number | null;
  /** It follows from weights and names alone. Then nobody can tell old users from new ones. */
  readonly isArithmetic: boolean;
  /** How long the table remembers it when it is not used. */
  readonly idleMs: number;
}

/** Everything that a method finds in a request, the likeliest first. */
export type AffinityKeyExtractor = (visit: AffinityRequest, nowMs: number) => readonly AffinityKey[];

/**
 * How long the table remembers a move for methods that have no time of their own: longer than most sessions may be idle, so that
 * an upstream that is back does not get users whose sessions are elsewhere by now.
 */
export const movedIdleMs = 3 * 60 * 60 * 1000;

/** A digest of what a request shows: no table and no message holds an id that opens a session. */
export const affinityDigest = (rankKey: SipKey, pool: string, by: AffinitySource, shown: string): string =>
  digest(rankKey, `${pool} ${by} ${shown}`);

/** A number in [0, 1) that is always the same for a digest. */
export const drawOf = (key: string): number => Number.parseInt(key.slice(0, 8), 16) / 2 ** 32;

/** The method at work in its pool. Where it is arithmetic, so is the version that somebody sees. A cookie of our own has a file of its own: inserted-cookie.ts. */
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
  const byHash = (shown: string, visit: AffinityRequest): AffinityKey => {
    const { by, key, idleMs } = affinityKey(visit, shown, null);
    const { version } = versions.choose(visit, pool.upstreams, drawOf(key));
    const names = chooseByHash(versions.takers(version, pool.upstreams), key, rankKey)?.name ?? null;
    return { by, key, names, address: null, isArithmetic: true, idleMs };
  };
  switch (method.kind) {
    case 'route':
      return (visit) =>
        routesFromRequest(method, visit).flatMap((id) => {
          const route = routeOf(id, method.separator);
          return route === null ? [] : affinityKey(visit, id, route);
        });
    case 'learn':
      return (visit) => sessionIdsFromRequest(method, visit).map((id) => affinityKey(visit, id, null, method.idleMs));
    case 'detect': {
      // Only ids that an answer has given out: what else looks like one would pin users to wherever they happened to go first.
      const setAt = ({ key }: AffinityKey, nowMs: number): number => {
        const pin = table.find(key, nowMs);
        return pin === null || pin.upstream === noUpstream ? 0 : pin.setAt;
      };
      return (visit, nowMs) => {
        const ids = likelyIdsFromRequest(visit);
        if (ids.length === 0) return [];
        return ids
          .map((id) => affinityKey(visit, id, null, method.idleMs))
          .map((found) => ({ found, at: setAt(found, nowMs) }))
          .filter(({ at }) => at > 0)
          .sort((a, b) => b.at - a.at)
          .map(({ found }) => found);
      };
    }
    case 'hash':
      return (visit) => {
        const value = hashValueFromRequest(method, visit);
        return value === null ? [] : [byHash(value, visit)];
      };
    case 'ip':
      return (visit) => {
        const network = networkOf(visit.address, method.bits4, method.bits6);
        return [method.idleMs === null ? byHash(network, visit) : affinityKey(visit, network, null, method.idleMs)];
      };
  }
}
