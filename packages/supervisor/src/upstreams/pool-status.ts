import type { UpstreamMode, UpstreamState } from '@limpet/core';
import type { DrainProgress, Drains } from './drains.ts';
import type { PoolVersionStatus } from './pool-version-status.ts';
import type { Upstream } from './upstream.ts';
import type { Outcomes } from './upstream-totals.ts';

/** Programs that Limpet did not start, behind the same hosts and paths. */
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
  /** What it runs: `main` where nothing else is said. */
  readonly version: string;
  /** Those in use of what its name stands for. */
  readonly addresses: readonly string[];
  /** As checks have found it. */
  readonly health: UpstreamState['health'];
  /** What the operator wants of it: `drain` keeps its users and gets no others, `off` has nobody any more. */
  readonly mode: UpstreamMode;
  /** How much of its weight counts, 0 to 1. 0: it fails too often, and newcomers go elsewhere. */
  readonly warmth: number;
  readonly weight: number;
  readonly inFlight: number;
  /** Requests that may run there at a time; null: as many as come. */
  readonly requestsMax: number | null;
  /** Users seen there within the idle time of a session. */
  readonly users: number;
  readonly requests: Outcomes;
  /** Requests that belonged there and went elsewhere, since the supervisor began. */
  readonly moved: number;
  /** Why it is down or gets no newcomers; null when it is neither. */
  readonly reason: string | null;
  /** Null: no operator has asked for one. */
  readonly drain: DrainProgress | null;
}

export function describeUpstream(upstream: Upstream, drains: Pick<Drains, 'progressOf'>): UpstreamStatus {
  const { watch, name, version, ledger } = upstream;
  const nowMs = performance.now();
  const state = watch.machine.states(nowMs).find((one) => one.name === name);
  const plan = watch.plan.upstreams.find((one) => one.name === name);
  if (state === undefined || plan === undefined) throw new Error(`broken invariant: the pool has no upstream ${name}`);
  const { addresses, health, mode, warmth } = state;
  const { url, weight, requestsMax } = plan;
  const users = ledger.users.count(nowMs);
  const counts = { inFlight: ledger.inFlight, requestsMax, users, requests: ledger.outcomes, moved: ledger.moved };
  const why = { reason: watch.machine.whyOf(name), drain: drains.progressOf(upstream, users) };
  return { name, url, version, addresses, health, mode, warmth, weight, ...counts, ...why };
}
