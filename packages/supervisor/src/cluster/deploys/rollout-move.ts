import { type NodeId, spareForStart, stepMsMax, unreachable } from '@limpet/core';
import { ownReason, type Reason } from '../../base/events.ts';
import type { AppVersion, MoveRollout } from '../../settings/desired-state.ts';
import { decideRollout, isOneStep } from '../../settings/rollout.ts';
import type { ClusterContext } from '../context.ts';
import { isPlacementPublished, publishPlacement } from '../placement.ts';
import {
  assertNoRollout,
  beginRollout,
  changeShare,
  findFailure,
  promote,
  recordRecall,
  removeSource,
  reportRecall,
  stopSource,
} from './rollout-steps.ts';

// A rollout of the kind `move`: users go to another version in steps. Its rollback is a move in the other direction.

export function advanceMove(cluster: ClusterContext, rollout: MoveRollout): void {
  const { desired, views, workers, environment, versionTotals } = cluster;
  const from = desired.versionNamed(rollout.from);
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(cluster, to);
  const { requests, errors } = versionTotals.of(to.name);
  // A deploy can be undone for as long as the old nodes run, although its version is the main one by then.
  const lateFailure = rollout.overMs > 0 ? versionTotals.failureOf(to) : null;
  const wanted = to.nodes.filter((node) => desired.wants(node));
  const isInRing = (node: NodeId): boolean => views.ring.includes(node);
  const isPublished = isPlacementPublished(cluster);
  const hasRoom = !views.isBusy || environment.spareCapacity.measureSpare(performance.now()) >= spareForStart;
  const step = decideRollout(rollout, from.nodes.length > 0, {
    nowMs: Date.now(),
    // A rollback needs only one node of the main version. A rollout needs all nodes of the new one.
    isTargetReady: to === desired.main ? wanted.some(isInRing) : wanted.every(isInRing),
    failure: failure?.text ?? lateFailure,
    doubt: versionTotals.doubtOf(to),
    hasServed: requests > errors,
    isSettled: views.settled && isPublished,
    stepMs: isPublished && views.view?.slowStart === undefined ? views.placedForMs : null,
    hasRoom,
    isCalm: environment.spareCapacity.isCalm,
    isSourceDown: !workers.slots.some(({ version }) => version.name === from.name),
  });
  switch (step.kind) {
    case 'wait':
      if (!hasRoom && isOverdue(rollout))
        workers.warnOnce(`the users move to ${to.name} more slowly than --over says, because no processor is spare`);
      return;
    case 'go':
      desired.change({ rollout: { ...rollout, part: step.part, sinceMs: rollout.sinceMs ?? Date.now() } });
      if (step.part === 1) promote(cluster, from, to);
      publishPlacement(cluster);
      return;
    case 'leave':
      stopSource(cluster, from);
      return;
    case 'end':
      removeSource(cluster, rollout);
      return;
    case 'back':
      if (to === desired.main) promote(cluster, to, from);
      rollBack(cluster, to, failure ?? ownReason(step.why));
      return;
    default:
      unreachable(step);
  }
}

/** Users are still to move, although their time has been over for longer than a step. */
const isOverdue = ({ part, sinceMs, overMs }: MoveRollout): boolean =>
  part < 1 && sinceMs !== null && Date.now() > sinceMs + overMs + stepMsMax;

export function rollBack(cluster: ClusterContext, version: AppVersion, why: Reason): void {
  const { name: main } = cluster.desired.main;
  // The target of the running rollout can be recalled at any stage.
  const { rollout } = cluster.desired.now;
  if (rollout?.to !== version.name || isOneStep(rollout)) assertNoRollout(cluster);
  changeShare(cluster, version, 0);
  recordRecall(cluster, version, why);
  beginRollout(cluster, { kind: 'move', from: version.name, to: main, overMs: 0, sinceMs: null, part: 0 });
  reportRecall(cluster, version.name, why);
}
