import { type PlacementOverride, type PlacementRules, shiftBuckets } from '@limpet/core';
import type { AppVersion } from '../settings/app-version.ts';
import type { DesiredState, Rollout } from './desired-state.ts';

/** Users move in so many groups, one after the other: each is a view of its own, and must not be a crowd. */
const groups = 20;

/** What a rollout depends on besides itself. */
export interface RolloutFacts {
  /** Milliseconds since the epoch. */
  readonly nowMs: number;
  /** Every node of the version that users move to is in the ring. */
  readonly isManned: boolean;
  /** Why that version is not fit for them; null: it is, as far as is known. */
  readonly failure: string | null;
  /** Whoever should have moved by now has. */
  readonly isSettled: boolean;
  /** No node runs the version any more that they have left. */
  readonly isLeft: boolean;
}

export type RolloutStep =
  | { readonly kind: 'wait' }
  /** That part of the users is to be there, 0 to 1. */
  | { readonly kind: 'go'; readonly part: number }
  /** All have moved: the nodes that they have left may end. */
  | { readonly kind: 'leave' }
  | { readonly kind: 'end' }
  /** The version is not fit: whoever has moved goes back. */
  | { readonly kind: 'back'; readonly why: string };

/** Says what a rollout does next. `hasNodes`: those that are being left are still wanted. */
export function decideRollout(rollout: Rollout, hasNodes: boolean, facts: RolloutFacts): RolloutStep {
  if (!hasNodes) return { kind: facts.isLeft && facts.isSettled ? 'end' : 'wait' };
  if (facts.failure !== null) return { kind: 'back', why: facts.failure };
  if (!facts.isManned || !facts.isSettled) return { kind: 'wait' };
  if (rollout.part === 1) return { kind: 'leave' };
  const { overMs, sinceMs } = rollout;
  if (overMs === 0) return { kind: 'go', part: 1 };
  const due = 1 + Math.floor((groups * (facts.nowMs - (sinceMs ?? facts.nowMs))) / overMs);
  const part = Math.min(1, due / groups);
  return part > rollout.part ? { kind: 'go', part } : { kind: 'wait' };
}

/** How sessions live while this is wished (P22, P23). */
export function placementRulesOf(
  { versions, rollout, weights }: DesiredState,
  exceptions: readonly PlacementOverride[],
): PlacementRules {
  const armOf = (wanted: string): number => versions.find(({ name }) => name === wanted)?.arm ?? versions[0].arm;
  const shift = rollout && {
    from: armOf(rollout.from),
    to: armOf(rollout.to),
    below: Math.round(rollout.part * shiftBuckets),
  };
  return { main: versions[0].arm, shift, weights, exceptions };
}

/** The next arm in turn that no version has. */
export function nextArm(versions: readonly AppVersion[], last: number, count: number): number {
  const taken = new Set(versions.map(({ arm }) => arm));
  for (let step = 1; step <= count; step++) if (!taken.has((last + step) % count)) return (last + step) % count;
  throw new Error('broken invariant: there are more versions than arms');
}
