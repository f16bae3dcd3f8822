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
  /** With more than one balancer, a client's next request may reach any of them. */
  readonly balancers: number;
}

/** The affinity state of one pool, shared by all its requests. */
export interface PoolPins extends AffinitySettings {
  readonly plan: PoolPlan;
  readonly versions: PoolVersions;
  readonly table: PinTable;
  readonly clientGroup: NewClientGroups;
  readonly inserted: readonly InsertedCookie[];
  readonly finders: readonly AffinityKeyExtractor[];
  /** The cookie set by a pin link. It overrides all other affinity keys. */
  readonly link: InsertedCookie;
}

/** How long to wait for a pin from another balancer. It usually takes 1 or 2 ms, and longer on a busy machine. */
const newsMs = 30;
/** Longer, because a long-polling connection breaks if a request reaches the wrong process. */
const connectionNewsMs = 150;

/** A key that another balancer may have just pinned, and how long to wait for that pin. */
export interface FreshKey {
  readonly key: string;
  readonly ms: number;
}

/**
 * The request's keys that the client may have just received through another balancer: a long-polling connection id, or ids in headers.
 * Limpet's own cookies name the upstream, so they need no pin.
 */
export function freshKeys({ plan, rankKey, balancers }: PoolPins, request: AffinityRequest): readonly FreshKey[] {
  if (balancers === 1) return [];
  const connection = connectionOf(request);
  if (connection !== null)
    return [{ key: connectionAffinityKey(rankKey, plan.name, connection).key, ms: connectionNewsMs }];
  if (!plan.stickiness.some(({ kind }) => kind === 'detect')) return [];
  return idsInHeaders(request)
    .filter(({ id }) => !isState(id))
    .map(({ id }) => ({ key: affinityDigest(rankKey, plan.name, 'detect', id), ms: newsMs }));
}

/** The cookie lasts until the browser closes or the user follows another link. */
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
