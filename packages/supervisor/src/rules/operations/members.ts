import {
  differsOnlyInPins,
  isSamePlacementRules,
  Membership,
  type MembershipEffect,
  type MembershipEvent,
  type NodeId,
  numberOf,
  rulesOf,
  unreachable,
  type View,
} from '@limpet/core';
import { nodesOf } from '../../base/desired-state.ts';
import type { WorkerState } from './nodes.ts';
import { placementRulesOf, standbyVersionOf } from './rollout.ts';
import { type OperationState, type OperationStep, report } from './state.ts';

// What operations ask of `Membership`, which decides when a worker may join the ring or leave it.

/** `term` is on disk. `inherited`: the newest view of an earlier supervisor. */
export function beginTerm(
  { state, desired, settings: { copies, keyId } }: OperationStep,
  term: number,
  inherited: View | null,
): void {
  const wanted = nodesOf(desired.now);
  if (wanted.length === 0) return;
  state.settled = false;
  state.membership = new Membership({ copies, keyId, wanted, term, inherited });
}

export function stepMembership(step: OperationStep, event: MembershipEvent): readonly MembershipEffect[] {
  const { state, effects, nowMs } = step;
  let before = state.view;
  const decided = state.membership?.step(event, nowMs) ?? [];
  for (const effect of decided) {
    switch (effect.kind) {
      case 'publish':
        if (before === null || !differsOnlyInPins(before, effect.view)) state.placedAtMs = nowMs;
        state.settled = false;
        effects.push({ ...effect, before });
        before = effect.view;
        break;
      case 'settled':
        state.settled = true;
        effects.push(effect);
        break;
      case 'drained': {
        const worker = state.findSlot(effect.node)?.worker;
        if (worker?.incarnation !== effect.incarnation || worker.leaving) break;
        report(
          step,
          effect.node,
          'drained',
          `${effect.node} has handed its ${step.options.asIs ? 'users' : 'sessions'} over`,
        );
        dismissWorker(step, worker, worker.drainMs ?? step.options.drainMs);
        break;
      }
      case 'refused':
        // Only a drain is refused, and its caller decides what follows.
        break;
      default:
        unreachable(effect);
    }
  }
  return decided;
}

/** Asks for a drain of the node. False: it is refused, because no other node would serve. */
export const leaveRing = (step: OperationStep, node: NodeId): boolean =>
  !stepMembership(step, { kind: 'drain', node }).some(({ kind }) => kind === 'refused');

/** Lets a worker that is not in the ring finish its requests within `drainMs`, and end. */
export function dismissWorker({ effects }: OperationStep, worker: WorkerState, drainMs: number): void {
  worker.leaving = true;
  worker.check = null;
  effects.push({ kind: 'dismiss', worker, drainMs });
}

/**
 * No other node can take the sessions of the only one, and the app may not run twice: so its end is a full stop of the nodes alone. The
 * balancers keep the requests that come until the next process serves. `endTerm` goes on when the next term is on disk.
 */
export function stopOnlyNode({ state, effects }: OperationStep, worker: WorkerState, drainMs: number): void {
  if (worker.leaving || state.isQueueHeld) return;
  state.isQueueHeld = true;
  effects.push({ kind: 'reserve-term', worker, drainMs });
}

/** The next process is the first of a new term, as after a full stop: it takes the sessions from the retired logs. */
export function endTerm(step: OperationStep, worker: WorkerState, drainMs: number, term: number): void {
  const { state, desired, effects } = step;
  const { view } = state;
  if (view !== null) state.lastView = numberOf(view);
  effects.push({ kind: 'welcome' });
  beginTerm(step, term, null);
  for (const node of desired.now.drained) stepMembership(step, { kind: 'drain', node });
  for (const { id: node, givenUp } of state.slots) if (givenUp) stepMembership(step, { kind: 'givenUp', node });
  // Not the rules of the last view: others may have been waiting for theirs.
  publishPlacement(step);
  worker.leaving = true;
  effects.push({ kind: 'end-term', worker, drainMs, term });
}

export const isPlacementPublished = ({ desired, pins, view }: OperationState): boolean =>
  isSamePlacementRules(placementRulesOf(desired.now, pins), rulesOf(view));

/**
 * Passes on the placement rules, and the nodes that a changeover keeps out of the ring. It does so even if the view has these rules, because
 * others may still wait for theirs.
 */
export function publishPlacement(step: OperationStep): void {
  const { now } = step.desired;
  const waiting = standbyVersionOf(now.rollout);
  const nodes = now.versions.find(({ name }) => name === waiting)?.nodes ?? [];
  stepMembership(step, { kind: 'standby', nodes, rules: placementRulesOf(now, step.state.pins) });
}
