import type { HealthCheck } from './pool.ts';

/** When checks of an address come, and how many of them decide. */
export interface CheckSchedule extends Pick<HealthCheck, 'everyMs' | 'fall' | 'rise'> {
  /** False: only while it is in doubt or down. */
  readonly isSteady: boolean;
}

/** Where a pool has no checks, an address that balancers cannot reach is connected to, until it can be reached again. */
export const connectSchedule = { everyMs: 2_000, timeoutMs: 2_000, fall: 2, rise: 1, isSteady: false } as const;
/** An address in doubt is checked so many times as often. */
export const fastIntervalFactor = 8;
/** A check comes up to this share of its interval earlier or later, so that a pool is not asked in step. */
export const jitter = 0.1;

/** What checks have found out about one address. It counts as up until one fails. */
export interface AddressHealth {
  readonly isUp: boolean;
  /** False until the first result, which decides alone: nobody waits for three checks of what has never run. */
  readonly isKnown: boolean;
  /** A balancer could not reach it, and no check has been good since. */
  readonly isDoubted: boolean;
  /** Results in a row that speak against `isUp`. */
  readonly against: number;
  /** When the check that is under way began; null: none is. */
  readonly askedAtMs: number | null;
  /** Null: none is planned. */
  readonly nextCheckAtMs: number | null;
  /** What the last check has failed by; null: it was good, or there was none. */
  readonly why: string | null;
}

export const newAddress = ({ isSteady }: CheckSchedule, nowMs: number): AddressHealth => ({
  ...{ isUp: true, isKnown: !isSteady, isDoubted: false, against: 0, askedAtMs: null, why: null },
  nextCheckAtMs: isSteady ? nowMs : null,
});

export const isDue = ({ askedAtMs, nextCheckAtMs }: AddressHealth, nowMs: number): boolean =>
  askedAtMs === null && nextCheckAtMs !== null && nextCheckAtMs <= nowMs;

/** After a check that has failed by `why`; null: it was good. `random`: 0 to 1. */
export function afterCheck(
  before: AddressHealth,
  why: string | null,
  rhythm: CheckSchedule,
  nowMs: number,
  random: number,
): AddressHealth {
  const isGood = why === null;
  const against = isGood === before.isUp ? 0 : before.against + 1;
  const needed = before.isKnown ? (isGood ? rhythm.rise : rhythm.fall) : 1;
  const isTurned = against >= needed;
  const isUp = isTurned ? isGood : before.isUp;
  const isDoubted = before.isDoubted && !isGood;
  const isPlanned = rhythm.isSteady || isDoubted || !isUp;
  const everyMs = isDoubted && isUp ? rhythm.everyMs / fastIntervalFactor : rhythm.everyMs;
  return {
    ...{ isUp, isDoubted, why, isKnown: true, askedAtMs: null, against: isTurned ? 0 : against },
    // From beginning to beginning: one that hangs is found no later than one that refuses.
    nextCheckAtMs: isPlanned ? (before.askedAtMs ?? nowMs) + everyMs * (1 + jitter * (2 * random - 1)) : null,
  };
}

/** A balancer could not reach it. That proves nothing, and is a reason to look at once. */
export const afterConnectFailure = (before: AddressHealth, nowMs: number): AddressHealth =>
  before.isDoubted || !before.isUp ? before : { ...before, isDoubted: true, nextCheckAtMs: nowMs };
