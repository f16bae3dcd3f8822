import type { PoolPlan } from '@limpet/config';
import { formatUpstream, mainVersion, noVersionRules, type UpstreamMode, type UpstreamState } from '@limpet/core';
import type { TrafficFigures } from '../metrics/traffic.ts';
import { addVersionCounters, noRequests, type VersionFigures, versionFiguresOf } from '../metrics/version-totals.ts';
import type { DrainProgress, Drains } from './drains.ts';
import type { PoolWatch } from './pool-watch.ts';
import type { Outcomes, UpstreamFailure, UpstreamStatusClasses, UpstreamTotals } from './upstream-totals.ts';

/** One upstream in its pool, with all that this process knows of it. */
export interface Upstream {
  readonly watch: PoolWatch;
  readonly pool: string;
  readonly name: string;
  readonly version: string;
  readonly requestsMax: number | null;
  readonly totals: UpstreamTotals;
}

/** External upstreams behind the same hosts and paths. */
export interface PoolStatus {
  readonly name: string;
  /** None: any host. */
  readonly hosts: readonly string[];
  /** None: any path. */
  readonly paths: readonly string[];
  /** The main one first; none: all upstreams run the same. */
  readonly versions: readonly PoolVersionStatus[];
  readonly upstreams: readonly UpstreamStatus[];
}

export interface UpstreamStatus {
  readonly name: string;
  readonly url: string;
  /** `main` by default. */
  readonly version: string;
  /** The resolved addresses that are in use. */
  readonly addresses: readonly string[];
  /** According to the health checks. */
  readonly health: UpstreamState['health'];
  /** The desired mode: `drain` keeps its users and gets no new ones, `off` gets no requests. */
  readonly mode: UpstreamMode;
  /** How much of its weight counts, 0 to 1. 0: it fails too often, and new clients go elsewhere. */
  readonly warmth: number;
  readonly weight: number;
  /** It gets new clients only while no other upstream can take them. */
  readonly backup: boolean;
  readonly inFlight: number;
  /** Requests that may run there at a time; null: no limit. */
  readonly requestsMax: number | null;
  /** Users seen there within the idle time of a session. */
  readonly users: number;
  readonly requests: Outcomes;
  readonly statusClasses: UpstreamStatusClasses;
  /** Time to the response head, since the supervisor began; null before the first request. */
  readonly latencyMs: VersionFigures['latencyMs'];
  readonly lastFailure: UpstreamFailure | null;
  /** Affinity misses since the supervisor began. */
  readonly moved: number;
  /** Why it is down or gets no new clients; null when it is neither. */
  readonly reason: string | null;
  /** Null: no operator has asked for one. */
  readonly drain: DrainProgress | null;
}

export function describeUpstream(
  upstream: Upstream,
  drains: Pick<Drains, 'progressOf'>,
  figures: TrafficFigures,
): UpstreamStatus {
  const { watch, name, version, totals } = upstream;
  const nowMs = performance.now();
  const state = watch.machine.states(nowMs).find((one) => one.name === name);
  const plan = watch.plan.upstreams.find((one) => one.name === name);
  if (state === undefined || plan === undefined) throw new Error(`broken invariant: the pool has no upstream ${name}`);
  const { addresses, health, mode, warmth } = state;
  const { url, weight, requestsMax, isBackup: backup = false } = plan;
  const { latencyMs } = versionFiguresOf(figures.nodeTraffic(formatUpstream(upstream.pool, name)));
  const responses = { statusClasses: totals.statusClasses, latencyMs, lastFailure: totals.lastFailure };
  const users = totals.users.count(nowMs);
  const counts = { inFlight: totals.inFlight, requestsMax, users, requests: totals.outcomes, moved: totals.moved };
  const why = { reason: watch.machine.whyOf(name), drain: drains.progressOf(upstream, users) };
  return { name, url, version, addresses, health, mode, warmth, weight, backup, ...counts, ...responses, ...why };
}

/** One version in a pool, with its upstreams' requests since the supervisor began. */
export interface PoolVersionStatus extends VersionFigures {
  readonly name: string;
  /** Percent of the new users; null: it is the main one, which has the rest. */
  readonly share: number | null;
  readonly upstreams: readonly string[];
  /** Users seen there within the idle time of a session. */
  readonly users: number;
}

interface Labelled {
  readonly name: string;
  readonly version: string;
  readonly users: number;
}

/** The main one first; none when all upstreams run the same. */
export function describeVersions(
  { name: pool, versions: { shares } = noVersionRules }: PoolPlan,
  upstreams: readonly Labelled[],
  figures: TrafficFigures,
): readonly PoolVersionStatus[] {
  const names = new Set([mainVersion, ...upstreams.map(({ version }) => version)]);
  if (upstreams.every(({ version }) => version === upstreams[0]?.version)) return [];
  return [...names].map((name) => {
    const own = upstreams.filter(({ version }) => version === name);
    const total = own
      .map((one) => figures.nodeTraffic(formatUpstream(pool, one.name)))
      .reduce(addVersionCounters, noRequests);
    return {
      name,
      share: name === mainVersion ? null : (shares[name] ?? 0),
      upstreams: own.map((one) => one.name),
      users: own.reduce((sum, { users }) => sum + users, 0),
      ...versionFiguresOf(total),
    };
  });
}
