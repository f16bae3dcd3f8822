import type { NodeId } from '@limpet/core';
import { badCommand, because, ownReason, type Reason } from '../../base/events.ts';
import type { AppVersion, Rollout } from '../../settings/desired-state.ts';
import type { ClusterContext } from '../context.ts';
import { publishPlacement } from '../placement.ts';
import { announceNewCode, welcomeBalancers } from '../welcome.ts';

// The steps that both kinds of rollout share.

/** A rollout is rolled back after this many crashes of the new version's nodes. */
const crashesMax = 3;

export function beginRollout(cluster: ClusterContext, rollout: Rollout): void {
  cluster.deploys.forgetCrashes();
  cluster.desired.change({ rollout });
  publishPlacement(cluster);
}

export function endRollout(cluster: ClusterContext): void {
  cluster.deploys.forgetCrashes();
  cluster.desired.change({ rollout: null });
}

export function assertNoRollout({ desired }: ClusterContext): void {
  const { rollout } = desired.now;
  if (rollout === null) return;
  throw badCommand(`a rollout from ${rollout.from} to ${rollout.to} is in progress: wait until it ends`);
}

/** Call when a node has crashed or exited by itself. */
export function countCrash(cluster: ClusterContext, node: NodeId): void {
  const { rollout } = cluster.desired.now;
  if (rollout !== null && cluster.desired.versionNamed(rollout.to).nodes.includes(node)) cluster.deploys.countCrash();
}

/** Why the version is unhealthy, or null. The main version is judged only while the one that it replaces is kept. */
export function findFailure(cluster: ClusterContext, version: AppVersion): Reason | null {
  if (version === cluster.desired.main && cluster.desired.now.rollout?.kind !== 'switch') return null;
  const slots = cluster.workers.slots.filter(({ id }) => version.nodes.includes(id));
  const down = slots.find(({ givenUp }) => givenUp);
  if (down !== undefined) return because(`${down.id} does not start`, down.reason);
  if (cluster.deploys.crashes >= crashesMax) {
    const reason = slots.find((slot) => slot.reason !== null)?.reason ?? null;
    return because(`its nodes have crashed ${cluster.deploys.crashes} times`, reason);
  }
  const failure = cluster.versionTotals.failureOf(version);
  return failure === null ? null : ownReason(failure);
}

export function publishVersions(cluster: ClusterContext): void {
  publishPlacement(cluster);
  announceNewCode(cluster);
}

export function changeShare(cluster: ClusterContext, version: AppVersion, share: number): void {
  cluster.desired.change({ versions: cluster.desired.versionsWith({ ...version, share }) });
  welcomeBalancers(cluster);
}

export function removeVersion(cluster: ClusterContext, name: string): void {
  const [main, ...others] = cluster.desired.now.versions.filter((version) => version.name !== name);
  if (main === undefined) throw new Error('broken invariant: the last version has ended');
  cluster.desired.change({ versions: [main, ...others] });
  cluster.versionTotals.forget(name);
  publishVersions(cluster);
}

export function recordRecall(cluster: ClusterContext, { name, folder }: AppVersion, why: Reason): void {
  cluster.deploys.recordRecall(name, why);
  cluster.desired.change({ withdrawn: folder });
}

export function reportRecall(cluster: ClusterContext, name: string, why: Reason): void {
  const messageOf = (words: string) => `${name} is rolled back, ${words}: its users go to ${cluster.desired.main.name}`;
  report(cluster, messageOf(why.text), messageOf(why.open));
}

export function report({ emit }: ClusterContext, message: string, openMessage = message): void {
  emit({ kind: 'operation', node: null, change: 'version', message, ...(openMessage !== message && { openMessage }) });
}
