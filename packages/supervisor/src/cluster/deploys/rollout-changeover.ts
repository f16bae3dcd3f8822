import { unreachable } from '@limpet/core';
import { ownReason, type Reason } from '../../base/events.ts';
import type { WorkerProcess } from '../../processes/slot.ts';
import type { AppVersion, ChangeoverRollout } from '../../settings/desired-state.ts';
import { decideChangeover } from '../../settings/rollout.ts';
import type { ClusterContext } from '../context.ts';
import { publishStandby } from '../placement.ts';
import { welcomeBalancers } from '../welcome.ts';
import {
  afterStandby,
  beginRollout,
  findFailure,
  promote,
  recordRecall,
  removeSource,
  report,
  reportRecall,
  stopSource,
} from './rollout-steps.ts';

// A rollout of the kind `changeover` (`--over 0s` with one node) starts the new worker beside the old one, and swaps them in one view.

export function advanceChangeover(cluster: ClusterContext, rollout: ChangeoverRollout): void {
  const { desired, views, workers } = cluster;
  const from = desired.versionNamed(rollout.from);
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(cluster, to);
  const step = decideChangeover(rollout, from.nodes.length > 0, {
    failure: failure?.text ?? null,
    isTargetReady: readyWorkersOf(cluster, to).length > 0,
    isSourceDown: !workers.slots.some(({ version }) => version.name === from.name),
    isSettled: views.settled,
  });
  switch (step.kind) {
    case 'wait':
      return;
    case 'go':
      // A worker that hangs could neither stand by nor hand its sessions over.
      for (const worker of readyWorkersOf(cluster, from)) cluster.health.killIfHung(worker);
      afterStandby(cluster, from, cluster.options.drainMs, () => changeOver(cluster, rollout));
      return;
    case 'leave':
      stopSource(cluster, from);
      return;
    case 'end':
      removeSource(cluster, rollout);
      return;
    case 'back':
      reverseChangeover(cluster, rollout, failure ?? ownReason(step.why));
      return;
    default:
      unreachable(step);
  }
}

const readyWorkersOf = ({ workers, desired }: ClusterContext, { nodes }: AppVersion): readonly WorkerProcess[] =>
  workers.all.filter(
    ({ slot: { id }, readyAt, leaving, hasClosedServer }) =>
      nodes.includes(id) && desired.wants(id) && readyAt !== null && !leaving && !hasClosedServer,
  );

/** False if the rollout was reversed, or the new worker has ended, while the old one finished its requests. */
function changeOver(cluster: ClusterContext, rollout: ChangeoverRollout): boolean {
  const { desired } = cluster;
  if (desired.now.rollout !== rollout) return false;
  const to = desired.versionNamed(rollout.to);
  if (readyWorkersOf(cluster, to).length === 0) return false;
  desired.change({ rollout: { ...rollout, part: 1, sinceMs: Date.now() } });
  promote(cluster, desired.versionNamed(rollout.from), to);
  publishStandby(cluster);
  report(cluster, `all users have changed over from ${rollout.from} to ${rollout.to}`);
  stopSource(cluster, desired.versionNamed(rollout.from));
  return true;
}

/** The old version still has all users, so the way back is complete at once. */
function reverseChangeover(cluster: ClusterContext, { from, to }: ChangeoverRollout, why: Reason): void {
  recordRecall(cluster, cluster.desired.versionNamed(to), why);
  const course = { from: to, to: from, overMs: 0, sinceMs: null, part: 1 };
  beginRollout(cluster, { kind: 'changeover', ...course, watchMs: null });
  welcomeBalancers(cluster);
  reportRecall(cluster, to, why, from);
}

/** Rolls back a changeover to this version, if it has not taken its step yet. Returns the old version's name, or null. */
export function recallChangeover(cluster: ClusterContext, name: string): string | null {
  const { rollout } = cluster.desired.now;
  if (rollout?.kind !== 'changeover' || rollout.to !== name || rollout.watchMs === null || rollout.part === 1)
    return null;
  reverseChangeover(cluster, rollout, ownReason('as requested'));
  return rollout.from;
}
