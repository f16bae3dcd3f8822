import type { PoolPlan } from '@limpet/config';
import {
  type AffinityRequest,
  type ChoiceInputs,
  idsInHeaders,
  idsInTarget,
  isState,
  type PinTable,
  type SipKey,
  type UpstreamCandidate,
  type UpstreamPlan,
} from '@limpet/core';
import { type AffinityKeyExtractor, affinityDigest, createKeyExtractor } from './affinity-keys.ts';
import { canTake, chooseByLoad, isOffered, leastBusy } from './choose-upstream.ts';
import { connectionAffinityKey, connectionOf } from './connection-ids.ts';
import { SessionCookies } from './cross-site.ts';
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
  readonly sessionCookies: SessionCookies;
  readonly inserted: readonly InsertedCookie[];
  readonly finders: readonly AffinityKeyExtractor[];
  /** The cookie set by a pin link. It overrides all other affinity keys. */
  readonly link: InsertedCookie;
}

/**
 * The request's keys that another balancer may have just pinned: those that only the pin table can resolve. Limpet's own cookie names the
 * upstream, and with several balancers it accompanies every detected cookie. `hasSharedNames`: an upstream of the pool has several
 * addresses, so a route does not say where a session is.
 */
export function freshKeys(
  { plan, rankKey, finders }: PoolPins,
  request: AffinityRequest,
  hasSharedNames: boolean,
  nowMs: number,
): readonly string[] {
  const connection = connectionOf(request);
  const keys = connection === null ? [] : [connectionAffinityKey(rankKey, plan.name, connection).key];
  for (const [at, { kind }] of plan.stickiness.entries()) {
    if (kind === 'detect') {
      for (const { id } of [...idsInHeaders(request), ...idsInTarget(request)])
        if (!isState(id)) keys.push(affinityDigest(rankKey, plan.name, kind, id));
    } else if (kind === 'learn' || kind === 'route' || kind === 'ip') {
      for (const { key, names, isArithmetic } of finders[at]?.(request, nowMs) ?? []) {
        if (isArithmetic || (!hasSharedNames && plan.upstreams.some(({ name }) => name === names))) return keys;
        keys.push(key);
      }
    }
  }
  return keys;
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
  const sessionCookies = new SessionCookies(
    plan.stickiness.flatMap((method) =>
      method.kind === 'learn' || method.kind === 'route' ? (method.cookie ?? []) : [],
    ),
  );
  const clientGroup = new NewClientGroups(rankKey);
  return { ...common, plan, versions, table, clientGroup, sessionCookies, inserted, finders, link };
}

const nobody: ReadonlySet<never> = new Set();

/**
 * The Set-Cookie lines that pin a user to the upstream or version `place`; empty if the user is already pinned there. Null if the target is
 * down, full, unknown or out of service. A link can reach an upstream of weight 0, so that it can be tested before it gets traffic.
 */
export function pinByLink(
  { link, versions }: PoolPins,
  place: string,
  candidates: readonly UpstreamCandidate[],
  request: AffinityRequest,
  moment: ChoiceInputs,
): readonly string[] | null {
  const isMeant = ({ name }: UpstreamCandidate): boolean => name === place || versions.of(name) === place;
  const open = candidates.filter((one) => isMeant(one) && one.mode === 'serve' && canTake(one, nobody));
  const [present] = link.find(request, moment.nowMs);
  if (open.some((one) => one.name === present?.names)) return [];
  const offered = open.filter(isOffered);
  const [firstDraw, secondDraw, addressDraw] = moment.draws;
  const upstream = chooseByLoad(offered, [firstDraw, secondDraw]) ?? open[0];
  const address = upstream && leastBusy(upstream.addresses, addressDraw);
  if (!upstream || !address) return null;
  return [link.renew(request, { name: upstream.name, address: address.tag }, moment) ?? []].flat();
}
