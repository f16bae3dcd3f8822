import type { PoolPlan } from '@limpet/config';
import { type UpstreamMode, type UpstreamReport, type UpstreamState, unreachable } from '@limpet/core';
import {
  type AddressHealth,
  afterCheck,
  afterConnectFailure,
  type CheckSchedule,
  connectSchedule,
  isDue,
  newAddress,
} from './address-health.ts';

/** A slow start begins at this share of the weight, and rises in steps of the same size. */
export const slowStartStep = 0.1;

export type UpstreamHealthEvent =
  /** The result of a DNS lookup. After a failure the upstream keeps its previous addresses. */
  | ({ readonly kind: 'resolved'; readonly upstream: string } & Resolution)
  /** A check has finished. `why`: why it failed, or null if it passed. */
  | {
      readonly kind: 'checked';
      readonly upstream: string;
      readonly address: string;
      readonly why: string | null;
    }
  /** The results of client requests, as a balancer reported them. */
  | { readonly kind: 'observed'; readonly upstream: string; readonly seen: Observation }
  | { readonly kind: 'want'; readonly upstream: string; readonly mode: UpstreamMode }
  /** The pool's list of upstreams has changed. Those that remain keep their state. */
  | { readonly kind: 'upstreams'; readonly upstreams: PoolPlan['upstreams'] }
  | { readonly kind: 'tick' };

export type Resolution = { readonly addresses: readonly string[] } | { readonly why: string };

type Observation = Pick<UpstreamReport, 'served' | 'errors' | 'broken' | 'late' | 'refused'>;

export type UpstreamHealthEffect =
  /** Check the address now, and report `checked`. */
  | { readonly kind: 'check'; readonly upstream: string; readonly address: string }
  | { readonly kind: 'up'; readonly upstream: string }
  | { readonly kind: 'down'; readonly upstream: string; readonly why: string }
  /** The upstream fails too many requests. Pinned clients stay, because elsewhere they would certainly lose their sessions. */
  | { readonly kind: 'ejected'; readonly upstream: string; readonly why: string; readonly forMs: number }
  | { readonly kind: 'readmitted'; readonly upstream: string };

interface WatchedUpstream {
  readonly name: string;
  readonly weight: number;
  mode: UpstreamMode;
  /** Null before its name was looked up. */
  addresses: Map<string, AddressHealth> | null;
  /** Why it has no addresses. */
  unresolved: string | null;
  isUp: boolean;
  outlierStats: OutlierStats;
  isOut: boolean;
  /** When its slow start began. */
  coldSinceMs: number;
  /** Why it is down or ejected; otherwise null. */
  why: string | null;
}

/**
 * Tracks the health of one pool's upstreams. Does no I/O.
 *
 * Failed health checks mark an upstream as down, and all its clients fail over. Failed requests only eject it, which keeps new clients
 * away. At most half of a pool is ejected, and never the last upstream that takes new clients.
 */
export class UpstreamHealthMachine {
  readonly #plan: Pick<PoolPlan, 'name' | 'slowStartMs'>;
  readonly #rhythm: CheckSchedule;
  readonly #random: () => number;
  #upstreams: ReadonlyMap<string, WatchedUpstream>;

  /** `random` gives 0 to 1. */
  constructor(plan: Pick<PoolPlan, 'name' | 'upstreams' | 'check' | 'slowStartMs'>, random: () => number) {
    this.#plan = plan;
    this.#rhythm = plan.check === null ? connectSchedule : { ...plan.check, isSteady: true };
    this.#random = random;
    // The initial upstreams need no slow start, because they all start together.
    this.#upstreams = watched(plan.upstreams, new Map(), Number.NEGATIVE_INFINITY);
  }

  /** Every name was looked up and every address has had a first check, where there are checks. */
  get isKnown(): boolean {
    const isKnown = ({ addresses }: WatchedUpstream) =>
      addresses !== null && [...addresses.values()].every((address) => address.isKnown);
    return [...this.#upstreams.values()].every(isKnown);
  }

  modeOf(upstream: string): UpstreamMode {
    return this.#upstreams.get(upstream)?.mode ?? 'serve';
  }

  /** Why the upstream is down or ejected; otherwise null. */
  whyOf(upstream: string): string | null {
    return this.#upstreams.get(upstream)?.why ?? null;
  }

  step(event: UpstreamHealthEvent, nowMs: number): readonly UpstreamHealthEffect[] {
    if (event.kind === 'tick') return [...this.#upstreams.values()].flatMap((upstream) => this.#tick(upstream, nowMs));
    if (event.kind === 'upstreams') {
      this.#upstreams = watched(event.upstreams, this.#upstreams, nowMs);
      return [];
    }
    const upstream = this.#upstreams.get(event.upstream);
    // The upstream has left the pool meanwhile.
    if (upstream === undefined) return [];
    switch (event.kind) {
      case 'resolved':
        return this.#resolve(upstream, event, nowMs);
      case 'checked': {
        const before = upstream.addresses?.get(event.address);
        if (before === undefined) return [];
        const after = afterCheck(before, event.why, this.#rhythm, nowMs, this.#random());
        upstream.addresses?.set(event.address, after);
        return this.#judge(upstream, nowMs);
      }
      case 'observed':
        return this.#observe(upstream, event.seen, nowMs);
      case 'want':
        if (upstream.mode === 'off' && event.mode === 'serve') upstream.coldSinceMs = nowMs;
        upstream.mode = event.mode;
        return [];
      default:
        return unreachable(event);
    }
  }

  /** The states to send to balancers. The caller adds each balancer's request limit. */
  states(nowMs: number): readonly Omit<UpstreamState, 'places'>[] {
    return [...this.#upstreams.values()].map((upstream) => ({
      pool: this.#plan.name,
      name: upstream.name,
      mode: upstream.mode,
      health: upstream.isUp ? 'up' : 'down',
      warmth: upstream.isOut ? 0 : this.#warmthOf(upstream, nowMs),
      addresses: usableOf(upstream),
    }));
  }

  #resolve(upstream: WatchedUpstream, found: Resolution, nowMs: number): readonly UpstreamHealthEffect[] {
    const before = upstream.addresses;
    if ('why' in found) {
      // Keep the old addresses: DNS fails more often than servers move, and checks show whether they still work.
      upstream.addresses ??= new Map();
      if (upstream.addresses.size === 0) upstream.unresolved = found.why;
    } else {
      upstream.unresolved = null;
      upstream.addresses = new Map(
        found.addresses.map((address) => [address, before?.get(address) ?? newAddress(this.#rhythm, nowMs)]),
      );
    }
    return [...this.#judge(upstream, nowMs), ...this.#checks(upstream, nowMs)];
  }

  #observe(upstream: WatchedUpstream, seen: Observation, nowMs: number): readonly UpstreamHealthEffect[] {
    if (seen.refused > 0) {
      // The report does not say which address failed, so check them all.
      for (const [address, health] of upstream.addresses ?? []) {
        upstream.addresses?.set(address, afterConnectFailure(health, nowMs));
      }
    }
    upstream.outlierStats = countResponses(
      upstream.outlierStats,
      seen.served,
      seen.errors + seen.broken + seen.late,
      nowMs,
    );
    const { served, failed } = upstream.outlierStats;
    const checks = this.#checks(upstream, nowMs);
    if (upstream.isOut || !upstream.isUp || !isOutlier(upstream.outlierStats) || !this.#isSpare(upstream)) {
      return checks;
    }
    upstream.outlierStats = eject(upstream.outlierStats, nowMs);
    upstream.isOut = true;
    upstream.why = `${failed} of the last ${served + failed} requests failed`;
    const forMs = ejectionMsOf(upstream.outlierStats);
    return [...checks, { kind: 'ejected', upstream: upstream.name, why: upstream.why, forMs }];
  }

  /** Whether it may be ejected: another upstream takes new clients, and at most half of the pool would be ejected. */
  #isSpare(upstream: WatchedUpstream): boolean {
    const all = [...this.#upstreams.values()];
    const isRoom = 2 * (all.filter(({ isOut }) => isOut).length + 1) <= all.length;
    return isRoom && all.some((other) => other !== upstream && isWelcoming(other));
  }

  #tick(upstream: WatchedUpstream, nowMs: number): readonly UpstreamHealthEffect[] {
    const checks = this.#checks(upstream, nowMs);
    if (!upstream.isOut || isEjected(upstream.outlierStats, nowMs)) return checks;
    upstream.isOut = false;
    upstream.why = null;
    upstream.coldSinceMs = nowMs;
    return [...checks, { kind: 'readmitted', upstream: upstream.name }];
  }

  #checks(upstream: WatchedUpstream, nowMs: number): readonly UpstreamHealthEffect[] {
    const due = [...(upstream.addresses ?? [])].filter(([, health]) => isDue(health, nowMs));
    return due.map(([address, health]) => {
      upstream.addresses?.set(address, { ...health, askedAtMs: nowMs });
      return { kind: 'check', upstream: upstream.name, address };
    });
  }

  /** An upstream is up if any of its addresses is. */
  #judge(upstream: WatchedUpstream, nowMs: number): readonly UpstreamHealthEffect[] {
    const addresses = [...(upstream.addresses?.values() ?? [])];
    const isUp = addresses.some((address) => address.isUp);
    if (isUp === upstream.isUp) return [];
    upstream.isUp = isUp;
    if (isUp) {
      upstream.why = null;
      upstream.coldSinceMs = nowMs;
      return [{ kind: 'up', upstream: upstream.name }];
    }
    // End the ejection, because the upstream may come back as a new process.
    upstream.isOut = false;
    upstream.why = addresses.find(({ why }) => why !== null)?.why ?? upstream.unresolved ?? 'its name has no address';
    return [{ kind: 'down', upstream: upstream.name, why: upstream.why }];
  }

  #warmthOf({ coldSinceMs }: WatchedUpstream, nowMs: number): number {
    const { slowStartMs } = this.#plan;
    const elapsedMs = nowMs - coldSinceMs;
    if (elapsedMs >= slowStartMs) return 1;
    // The weight rises in steps, because every change is sent to the balancers.
    return Math.min(1, (1 + Math.floor(elapsedMs / (slowStartMs * slowStartStep))) * slowStartStep);
  }
}

const watched = (
  upstreams: PoolPlan['upstreams'],
  known: ReadonlyMap<string, WatchedUpstream>,
  coldSinceMs: number,
): ReadonlyMap<string, WatchedUpstream> =>
  new Map(
    upstreams.map(({ name, weight }) => [name, { ...(known.get(name) ?? newUpstream(name, coldSinceMs)), weight }]),
  );

const newUpstream = (name: string, coldSinceMs: number): Omit<WatchedUpstream, 'weight'> => ({
  name,
  mode: 'serve',
  addresses: null,
  unresolved: null,
  isUp: true,
  outlierStats: newOutlierStats,
  isOut: false,
  why: null,
  coldSinceMs,
});

const isWelcoming = ({ mode, isUp, isOut, weight }: WatchedUpstream): boolean =>
  mode === 'serve' && isUp && !isOut && weight > 0;

/** The healthy addresses. If the upstream is down, all of them: a balancer may still try it as a last resort. */
function usableOf({ addresses, isUp }: WatchedUpstream): readonly string[] {
  const all = [...(addresses ?? [])];
  return all.filter(([, health]) => health.isUp || !isUp).map(([address]) => address);
}

/** Responses are counted in fixed windows of this length. */
export const windowMs = 10_000;
/** An upstream is ejected when a window has this many failures, and more failures than successes. */
export const failuresMax = 5;
/** The length of the first ejection. Each further one doubles it. */
export const baseEjectionMs = 10_000;
export const ejectionMsMax = 300_000;

/** The results of client requests to one upstream (passive health checks). */
export interface OutlierStats {
  readonly sinceMs: number;
  readonly served: number;
  readonly failed: number;
  /** Consecutive ejections. The count restarts after a healthy period as long as the last ejection. */
  readonly ejections: number;
  /** The upstream gets no new clients until then. */
  readonly outUntilMs: number;
}

export const newOutlierStats: OutlierStats = {
  sinceMs: Number.NEGATIVE_INFINITY,
  served: 0,
  failed: 0,
  ejections: 0,
  outUntilMs: Number.NEGATIVE_INFINITY,
};

export const isEjected = ({ outUntilMs }: OutlierStats, nowMs: number): boolean => nowMs < outUntilMs;

export const ejectionMsOf = ({ ejections }: OutlierStats): number =>
  Math.min(ejectionMsMax, baseEjectionMs * 2 ** (ejections - 1));

/** Also counts during an ejection, when the responses go to the upstream's existing users. */
export function countResponses(before: OutlierStats, served: number, failed: number, nowMs: number): OutlierStats {
  const isOver = nowMs - before.sinceMs >= windowMs;
  const from = isOver ? { sinceMs: nowMs, served: 0, failed: 0 } : before;
  return { ...before, sinceMs: from.sinceMs, served: from.served + served, failed: from.failed + failed };
}

export const isOutlier = ({ served, failed }: OutlierStats): boolean => failed >= failuresMax && failed > served;

export function eject(before: OutlierStats, nowMs: number): OutlierStats {
  const wasGood = before.ejections === 0 || nowMs - before.outUntilMs >= ejectionMsOf(before);
  const ejected = { ...before, ejections: wasGood ? 1 : before.ejections + 1, sinceMs: nowMs, served: 0, failed: 0 };
  return { ...ejected, outUntilMs: nowMs + ejectionMsOf(ejected) };
}

/**
 * Divides a request limit among the balancers. Each gets at least 1, or its clients could never reach the upstream. A limit below the
 * number of balancers is therefore exceeded.
 */
export function splitRequestLimit(places: number, balancers: number): readonly number[] {
  const each = Math.floor(places / balancers);
  const more = places % balancers;
  return Array.from({ length: balancers }, (_, index) => Math.max(1, each + (index < more ? 1 : 0)));
}
