import type { SipKey } from '../base/siphash.ts';
import type { PinTable } from '../upstreams/pin-table.ts';
import type { PoolPlan, UpstreamPlan } from '../upstreams/pool.ts';
import { type AffinityKeyExtractor, affinityDigest, createKeyExtractor } from './affinity-keys.ts';
import type { AffinityRequest } from './affinity-request.ts';
import { idsInHeaders, isState } from './detected-ids.ts';
import { connectionAffinityKey, connectionOf } from './engine-io.ts';
import { InsertedCookie } from './inserted-cookie.ts';
import { NewClientGroups } from './new-client-groups.ts';
import { PoolVersions } from './pool-versions.ts';

/** What all balancers of a cluster have in common. */
export interface AffinitySettings {
  readonly rankKey: SipKey;
  /** The first signs cookies, all verify. */
  readonly macKeys: readonly SipKey[];
  /** How many they are: which of them gets a client's next request is not known. */
  readonly balancers: number;
}

/** One pool's stickiness at work: what all its visitors have in common. */
export interface PoolPins extends AffinitySettings {
  readonly plan: PoolPlan;
  readonly versions: PoolVersions;
  readonly table: PinTable;
  readonly clientGroup: NewClientGroups;
  readonly inserted: readonly InsertedCookie[];
  readonly finders: readonly AffinityKeyExtractor[];
  /** Names the upstream that a link has taken somebody to, whatever else he shows. Every pool has one. */
  readonly link: InsertedCookie;
}

/** Other balancers tell what they have learned within a millisecond or two, on a busy machine within some more. */
const newsMs = 30;
/** Without its process a connection is lost. */
const connectionNewsMs = 150;

/** What another balancer may have just learned, and how long that is worth waiting for. */
export interface FreshKey {
  readonly key: string;
  readonly ms: number;
}

/**
 * The keys of what a request shows and an answer that has just gone out by another balancer may have told its client: a connection by long
 * polling, and ids in headers. Cookies of ours need no news.
 */
export function freshKeys({ plan, rankKey, balancers }: PoolPins, visit: AffinityRequest): readonly FreshKey[] {
  if (balancers === 1) return [];
  const connection = connectionOf(visit.target);
  if (connection !== null)
    return [{ key: connectionAffinityKey(rankKey, plan.name, connection).key, ms: connectionNewsMs }];
  if (!plan.stickiness.some(({ kind }) => kind === 'detect')) return [];
  return idsInHeaders(visit)
    .filter(({ id }) => !isState(id))
    .map(({ id }) => ({ key: affinityDigest(rankKey, plan.name, 'detect', id), ms: newsMs }));
}

/** Until the browser ends: whoever has followed a link goes back by another one. */
const linkMethod = { kind: 'insert', cookie: 'limpet-link', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;

/** `table`: one for all pools of a balancer. It outlives a change of the pools. `former`: upstreams that the pool had before. */
export function createPoolPins(
  plan: PoolPlan,
  common: AffinitySettings,
  table: PinTable,
  former: readonly UpstreamPlan[] = [],
): PoolPins {
  const { rankKey, macKeys } = common;
  const versions = new PoolVersions(plan, former);
  const named = { name: plan.name, upstreams: [...former, ...plan.upstreams] };
  const inserted: InsertedCookie[] = [];
  const finders = plan.stickiness.map((method) => {
    if (method.kind !== 'insert') return createKeyExtractor(method, plan, versions, rankKey, table);
    const cookie = new InsertedCookie(method, named, rankKey, macKeys);
    inserted.push(cookie);
    return cookie.find;
  });
  const link = new InsertedCookie(linkMethod, named, rankKey, macKeys, 'link');
  return { ...common, plan, versions, table, clientGroup: new NewClientGroups(rankKey), inserted, finders, link };
}
