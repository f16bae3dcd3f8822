import { type NodeId, unreachable } from '@limpet/core';
import { ownReason, type Reason } from '../../base/events.ts';
import type { AppVersion, MoveRollout } from '../../settings/desired-state.ts';
import { decideRollout } from '../../settings/rollout.ts';
import type { ClusterContext } from '../context.ts';
import { setNodes } from '../operations.ts';
import { isPlacementPublished, publishPlacement } from '../placement.ts';
import { welcomeBalancers } from '../welcome.ts';
import {
  assertNoRollout,
  beginRollout,
  changeShare,
  endRollout,
  findFailure,
  recordRecall,
  removeVersion,
  report,
  reportRecall,
} from './rollout-steps.ts';

// A rollout of the kind `move`: users go to another version in steps. Its rollback is a move in the other direction.

export function advanceMove(cluster: ClusterContext, rollout: MoveRollout): void {
  const { desired, views, workers } = cluster;
  const from = desired.versionNamed(rollout.from);
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(cluster, to);
  const wanted = to.nodes.filter((node) => desired.wants(node));
  const isInRing = (node: NodeId): boolean => views.ring.includes(node);
  const step = decideRollout(rollout, from.nodes.length > 0, {
    nowMs: Date.now(),
    // A rollback needs only one node of the main version. A rollout needs all nodes of the new one.
    isTargetReady: to === desired.main ? wanted.some(isInRing) : wanted.every(isInRing),
    failure: failure?.text ?? null,
    isSettled: views.settled && isPlacementPublished(cluster),
    isSourceDown: !workers.slots.some(({ version }) => version.name === from.name),
  });
  switch (step.kind) {
    case 'wait':
      return;
    case 'go':
      desired.change({ rollout: { ...rollout, part: step.part, sinceMs: rollout.sinceMs ?? Date.now() } });
      if (step.part === 1) promote(cluster, from, to);
      publishPlacement(cluster);
      return;
    case 'leave':
      setNodes(cluster, { versions: desired.versionsWith({ ...from, nodes: [] }) });
      report(cluster, `all users of ${from.name} have moved: its nodes are stopping`);
      return;
    case 'end':
      endRollout(cluster);
      removeVersion(cluster, from.name);
      report(cluster, `${from.name} is removed, and ${to.name} serves its users`);
      return;
    case 'back':
      rollBack(cluster, to, failure ?? ownReason(step.why));
      return;
    default:
      unreachable(step);
  }
}

/** The last users of `from` are about to move: removes its pins, and makes `to` the main version if `from` was. */
function promote(cluster: ClusterContext, from: AppVersion, to: AppVersion): void {
  const { desired } = cluster;
  if (from === desired.main) {
    const others = desired.now.versions.filter((one) => one !== from && one !== to);
    desired.change({ versions: [{ ...to, share: 0 }, from, ...others], isDeployed: true });
    welcomeBalancers(cluster);
  }
  cluster.overrides.settle(desired.now.versions, from.arm);
}

export function rollBack(cluster: ClusterContext, version: AppVersion, why: Reason): void {
  const { name: main } = cluster.desired.main;
  // The target of the running rollout can be recalled at any stage.
  if (cluster.desired.now.rollout?.to !== version.name) assertNoRollout(cluster);
  changeShare(cluster, version, 0);
  recordRecall(cluster, version, why);
  beginRollout(cluster, { kind: 'move', from: version.name, to: main, overMs: 0, sinceMs: null, part: 0 });
  reportRecall(cluster, version.name, why);
}
