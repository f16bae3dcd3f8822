import { digest } from '../digest.ts';
import type { SipKey } from '../siphash.ts';
import { chooseByHash } from './choose-by-hash.ts';
import { shownLikelyIds } from './detected-ids.ts';
import { recall } from './memo.ts';
import { networkOf } from './network.ts';
import { nobody, type PinTable } from './pin-table.ts';
import type { PoolPlan, Stickiness } from './pool.ts';
import type { PoolVersions } from './pool-versions.ts';
import { routeOf, shownIds, shownRoutes, shownValue } from './shown.ts';
import type { ShownBy, Visit } from './visit.ts';

/** What a method of stickiness finds in a request. */
export interface Clue {
  readonly by: ShownBy;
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
export type FindClues = (visit: Visit, nowMs: number) => readonly Clue[];

/**
 * How long the table remembers a move for methods that have no time of their own: longer than most sessions may be idle, so that
 * an upstream that is back does not get users whose sessions are elsewhere by now.
 */
export const movedIdleMs = 3 * 60 * 60 * 1000;

/** A digest of what a request shows: no table and no message holds an id that opens a session. */
export const clueKey = (rankKey: SipKey, pool: string, by: ShownBy, shown: string): string =>
  digest(rankKey, `${pool} ${by} ${shown}`);

/** A number in [0, 1) that is always the same for a digest. */
export const drawOf = (key: string): number => Number.parseInt(key.slice(0, 8), 16) / 2 ** 32;

/** The method at work in its pool. Where it is arithmetic, so is the version that somebody sees. A cookie of our own has a file of its own: inserted-cookie.ts. */
export function createFinder(
  method: Exclude<Stickiness, { readonly kind: 'insert' }>,
  pool: PoolPlan,
  versions: PoolVersions,
  rankKey: SipKey,
  table: PinTable,
): FindClues {
  const keyOf = (shown: string): string => clueKey(rankKey, pool.name, method.kind, shown);
  const clue = ({ memo }: Visit, shown: string, names: string | null, idleMs = movedIdleMs): Clue => ({
    by: method.kind,
    key: recall(memo, keyOf, shown),
    names,
    address: null,
    isArithmetic: false,
    idleMs,
  });
  const byHash = (shown: string, visit: Visit): Clue => {
    const { by, key, idleMs } = clue(visit, shown, null);
    const { version } = versions.choose(visit, pool.upstreams, drawOf(key));
    const names = chooseByHash(versions.takers(version, pool.upstreams), key, rankKey)?.name ?? null;
    return { by, key, names, address: null, isArithmetic: true, idleMs };
  };
  switch (method.kind) {
    case 'route':
      return (visit) =>
        shownRoutes(method, visit).flatMap((id) => {
          const route = routeOf(id, method.separator);
          return route === null ? [] : clue(visit, id, route);
        });
    case 'learn':
      return (visit) => shownIds(method, visit).map((id) => clue(visit, id, null, method.idleMs));
    case 'detect': {
      // Only ids that an answer has given out: what else looks like one would pin users to wherever they happened to go first.
      const setAt = ({ key }: Clue, nowMs: number): number => {
        const pin = table.find(key, nowMs);
        return pin === null || pin.upstream === nobody ? 0 : pin.setAt;
      };
      return (visit, nowMs) => {
        const ids = shownLikelyIds(visit);
        if (ids.length === 0) return [];
        return ids
          .map((id) => clue(visit, id, null, method.idleMs))
          .map((found) => ({ found, at: setAt(found, nowMs) }))
          .filter(({ at }) => at > 0)
          .sort((a, b) => b.at - a.at)
          .map(({ found }) => found);
      };
    }
    case 'hash':
      return (visit) => {
        const value = shownValue(method, visit);
        return value === null ? [] : [byHash(value, visit)];
      };
    case 'ip':
      return (visit) => {
        const network = networkOf(visit.address, method.bits4, method.bits6);
        return [method.idleMs === null ? byHash(network, visit) : clue(visit, network, null, method.idleMs)];
      };
  }
}
