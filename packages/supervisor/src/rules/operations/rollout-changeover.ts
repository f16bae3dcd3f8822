import { type NodeId, unreachable, type View, versionSlotOfMember } from '@limpet/core';
import type { AppVersion, ChangeoverRollout } from '../../base/desired-state.ts';
import { ownReason, type Reason } from '../../base/events.ts';
import { publishPlacement } from './members.ts';
import type { WorkerState } from './nodes.ts';
import { decideChangeover } from './rollout.ts';
import {
  beginRollout,
  beginStandby,
  findFailure,
  keepTrying,
  promote,
  recordRecall,
  removeSource,
  reportRecall,
  reportVersion,
  stopSource,
} from './rollout-steps.ts';
import { addNode } from './starts.ts';
import type { OperationStep } from './state.ts';

// A rollout of the kind `changeover` (`--over 0s` with one node) starts the new worker beside the old one, and swaps them in one view.

const hasSwapped = ({ part }: ChangeoverRollout): boolean => part === 1;

export function advanceChangeover(step: OperationStep, rollout: ChangeoverRollout): void {
  const { state, desired } = step;
  const from = desired.versionNamed(rollout.from);
  const to = desired.versionNamed(rollout.to);
  if (rollout.isRollback) keepTrying(step, to);
  const failure = findFailure(step, to);
  // If the ring was empty at the step, its first view may have come without the new worker.
  const awaitsTarget = !rollout.isRollback && !to.nodes.some((node) => state.ring.includes(node));
  const next = decideChangeover(rollout, from.nodes.length > 0, {
    failure: failure?.text ?? null,
    isTargetReady: readyWorkersOf(step, to).length > 0,
    isSourceDown: !state.slots.some(({ version }) => version.name === from.name),
    isSettled: state.settled && !awaitsTarget,
  });
  switch (next.kind) {
    case 'wait':
      return;
    case 'go':
      // A worker that hangs could neither stand by nor hand its sessions over.
      for (const worker of readyWorkersOf(step, from)) step.effects.push({ kind: 'kill-if-hung', worker });
      beginStandby(step, from, step.options.drainMs, { kind: 'change-over', rollout });
      return;
    case 'leave':
      stopSource(step, from);
      return;
    case 'end':
      removeSource(step, rollout);
      return;
    case 'back':
      reverseChangeover(step, rollout, failure ?? ownReason(next.why));
      return;
    default:
      unreachable(next);
  }
}

const readyWorkersOf = ({ state, desired }: OperationStep, { nodes }: AppVersion): readonly WorkerState[] =>
  state.workers.filter(
    ({ slot: { id }, readyAt, leaving, hasClosedServer }) =>
      nodes.includes(id) && desired.wants(id) && readyAt !== null && !leaving && !hasClosedServer,
  );

/**
 * `standingBy`: the old nodes that have finished their requests. False if meanwhile the rollout was reversed, the new worker has ended, or
 * another old node has begun to serve.
 */
export function changeOver(step: OperationStep, rollout: ChangeoverRollout, standingBy: readonly NodeId[]): boolean {
  const { state, desired } = step;
  if (desired.now.rollout !== rollout) return false;
  const from = desired.versionNamed(rollout.from);
  if (from.nodes.some((node) => state.ring.includes(node) && !standingBy.includes(node))) return false;
  const to = desired.versionNamed(rollout.to);
  if (readyWorkersOf(step, to).length === 0) return false;
  desired.change({ rollout: { ...rollout, part: 1, sinceMs: step.facts.epochMs } });
  promote(step, from, to);
  publishPlacement(step);
  reportVersion(step, `all users have switched from ${rollout.from} to ${rollout.to}`);
  stopSource(step, desired.versionNamed(rollout.from));
  return true;
}

/**
 * An earlier supervisor may have stored the step of a changeover, and died before it published the view. The old worker has then gone on
 * serving, so the step is taken back, and that worker stands by once more.
 */
export function undoUnpublishedStep(step: OperationStep, view: View | null): void {
  const { desired } = step;
  const { rollout, versions } = desired.now;
  if (view === null || rollout?.kind !== 'changeover' || !hasSwapped(rollout) || rollout.isRollback) return;
  const from = desired.versionNamed(rollout.from);
  const nodes = view.ring.filter((node) => versionSlotOfMember(view.members[node]) === from.versionSlot);
  if (nodes.length === 0) return;
  const others = versions.filter((version) => version !== from);
  desired.change({ versions: [{ ...from, nodes }, ...others], rollout: { ...rollout, part: 0, sinceMs: null } });
  for (const node of nodes) addNode(step, node);
}

/** The old version still has all users, so the way back is complete at once. */
function reverseChangeover(step: OperationStep, { from, to }: ChangeoverRollout, why: Reason): void {
  recordRecall(step, step.desired.versionNamed(to), step.desired.versionNamed(from), why);
  const course = { from: to, to: from, overMs: 0, sinceMs: null, part: 1 };
  beginRollout(step, { kind: 'changeover', ...course, isRollback: true });
  step.effects.push({ kind: 'welcome' });
  reportRecall(step, to, why, from);
}

/** Rolls back a changeover to this version, if it has not taken its step yet. Returns the old version's name, or null. */
export function recallChangeover(step: OperationStep, name: string): string | null {
  const { rollout } = step.desired.now;
  if (rollout?.kind !== 'changeover' || rollout.to !== name || rollout.isRollback || hasSwapped(rollout)) return null;
  reverseChangeover(step, rollout, ownReason('as requested'));
  return rollout.from;
}
