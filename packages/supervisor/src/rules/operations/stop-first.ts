import { unreachable } from '@limpet/core';
import type { StopFirstRollout } from '../../base/desired-state.ts';
import { ownReason, type Reason } from '../../base/events.ts';
import type { VersionVerdict } from '../../base/version-verdict.ts';

/*
 * The rules by which the only node gets another version. Does no I/O.
 *
 * Invariant: unless the cluster has got further nodes, `to` gets a node only when `from` has no process. Each stage can be taken up from
 * the facts alone, so a new supervisor needs nothing but the stored rollout.
 */

/** A kill loses what the app has not saved, so a blocked worker has this long to go on before it counts as hung. */
export const hungAfterMs = 30_000;

/** What the worker of a version does. `ending`: it has been told to stop. */
export type WorkerPhase = 'down' | 'starting' | 'serving' | 'ending';

export interface StopFirstFacts {
  readonly source: WorkerPhase;
  readonly target: WorkerPhase;
  /** Nodes besides the source's one: `wanted` if the operator has added some, `ending` while the last of them stop. */
  readonly others: 'none' | 'ending' | 'wanted';
  /** Jobs still run the source's code. They are told to end when the stage `stop` begins. */
  readonly hasJobs: boolean;
  /** Why the target's node does not start, or null. */
  readonly startFailure: Reason | null;
  /** Why the target is unhealthy, or null. */
  readonly failure: Reason | null;
  /** What the judge says of the target, if its time of watching is over. */
  readonly verdict: VersionVerdict;
  /** The worker that should serve does not respond. */
  readonly isBlocked: boolean;
  /** For how long the target's present worker has been ready. */
  readonly readyForMs: number;
}

export type StopFirstEvent =
  | { readonly kind: 'tick'; readonly facts: StopFirstFacts }
  | { readonly kind: 'trial-ended'; readonly failure: Reason | null }
  /** The operator wants the source back. */
  | { readonly kind: 'recalled' };

export type StopFirstEffect =
  /** Runs a trial of the target, unless one runs. */
  | { readonly kind: 'try' }
  /** Has the source's worker finish its requests and end. New requests wait. */
  | { readonly kind: 'stop' }
  /** Takes the source's node away, gives the target one, and makes the target the main version. */
  | { readonly kind: 'start' }
  /** The target serves the requests that have waited. */
  | { readonly kind: 'served' }
  /** The cluster has several nodes by now, so the users move as in any such cluster. */
  | { readonly kind: 'move' }
  /** The rollout has turned round. */
  | { readonly kind: 'back'; readonly why: Reason }
  /** Forgets the source. */
  | { readonly kind: 'end' };

export interface StopFirstStep {
  readonly rollout: StopFirstRollout;
  readonly effects: readonly StopFirstEffect[];
}

/** `nowMs`: milliseconds since the epoch. */
export function stepStopFirst(rollout: StopFirstRollout, event: StopFirstEvent, nowMs: number): StopFirstStep {
  switch (event.kind) {
    case 'tick':
      return onTick(rollout, event.facts, nowMs);
    case 'trial-ended':
      if (rollout.stage !== 'trial') return next(rollout);
      return event.failure === null ? next({ ...rollout, stage: 'stop' }) : turnRound(rollout, event.failure);
    case 'recalled':
      return rollout.isRollback ? next(rollout) : turnRound(rollout, ownReason('as requested'));
    default:
      return unreachable(event);
  }
}

function onTick(rollout: StopFirstRollout, facts: StopFirstFacts, nowMs: number): StopFirstStep {
  const { stage, isRollback, sinceMs, overMs } = rollout;
  if (stage === 'trial') return next(rollout, { kind: 'try' });
  if (stage === 'stop') return stopSource(rollout, facts);
  // A rollback has nowhere to go. It ends even if its target does not start, so that the next deploy can mend that.
  if (isRollback) {
    if (facts.target === 'serving') return next(rollout, { kind: 'served' }, { kind: 'end' });
    return facts.startFailure === null ? next(rollout) : next(rollout, { kind: 'end' });
  }
  const failure = facts.startFailure ?? facts.failure;
  if (failure !== null) return turnRound(rollout, failure);
  if (facts.target !== 'serving') return next(rollout);
  if (stage === 'start') return next({ ...rollout, stage: 'watch', sinceMs: nowMs }, { kind: 'served' });
  // A worker that has replaced a crashed one has the whole time to pass.
  const overdueMs = Math.min(nowMs - (sinceMs ?? nowMs), facts.readyForMs) - overMs;
  if (overdueMs < (facts.isBlocked ? hungAfterMs : 0)) return next(rollout);
  const { verdict } = facts;
  if (verdict.kind === 'wait') return next(rollout);
  if (facts.isBlocked) return turnRound(rollout, ownReason('its worker hangs'));
  return verdict.kind === 'fail' ? turnRound(rollout, verdict.why) : next(rollout, { kind: 'end' });
}

function stopSource(rollout: StopFirstRollout, { source, others, hasJobs }: StopFirstFacts): StopFirstStep {
  if (source === 'ending') return next(rollout);
  if (others === 'wanted') return next(rollout, { kind: 'move' });
  // The source serves until its jobs have ended, so that no request waits for them.
  if (others === 'ending' || hasJobs) return next(rollout);
  if (source === 'down') return next({ ...rollout, stage: 'start', part: 1 }, { kind: 'start' });
  // A start may be migrating a database, so only a rollback cuts it short.
  return source === 'serving' || rollout.isRollback ? next(rollout, { kind: 'stop' }) : next(rollout);
}

/** Until the target has started, the source has kept its node, and only has to serve again. */
function turnRound(rollout: StopFirstRollout, why: Reason): StopFirstStep {
  const hasStarted = rollout.part === 1;
  const course = hasStarted ? ({ stage: 'stop', part: 0 } as const) : ({ stage: 'start', part: 1 } as const);
  const back = { ...rollout, ...course, from: rollout.to, to: rollout.from, sinceMs: null, isRollback: true };
  return next(back, { kind: 'back', why });
}

const next = (rollout: StopFirstRollout, ...effects: StopFirstEffect[]): StopFirstStep => ({ rollout, effects });
