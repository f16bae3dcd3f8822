import type { NodeId } from '@limpet/core';
import { badCommand, because, ownReason, type Reason } from '../../base/events.ts';
import { failsToStart } from '../../processes/slot.ts';
import { type AppVersion, freeNodes, nodesOf, type Rollout } from '../../settings/desired-state.ts';
import { type ClusterContext, isEnding } from '../context.ts';
import { setNodes } from '../operations.ts';
import { publishPlacement, publishStandby } from '../placement.ts';
import { announceNewCode, welcomeBalancers } from '../welcome.ts';

// The steps that several kinds of rollout share.

/** A rollout is rolled back after this many crashes of the new version's nodes. */
const crashesMax = 3;
/** Besides the time for its requests, a worker needs this long at most to close its sockets. */
const standbyMarginMs = 3_000;

export function beginRollout(cluster: ClusterContext, rollout: Rollout): void {
  cluster.deploys.forgetCrashes();
  cluster.desired.change({ rollout });
  publishStandby(cluster);
}

export function endRollout(cluster: ClusterContext): void {
  cluster.deploys.forgetCrashes();
  cluster.desired.change({ rollout: null });
}

export function assertNoRollout({ desired, deploys }: ClusterContext): void {
  const { rollout } = desired.now;
  if (rollout !== null)
    throw badCommand(`a rollout from ${rollout.from} to ${rollout.to} is in progress: wait until it ends`);
  if (deploys.awaitsStandby) throw badCommand('a rollback is in progress: wait until it ends');
}

/** Call when a node has crashed or exited by itself. */
export function countCrash(cluster: ClusterContext, node: NodeId): void {
  const { rollout } = cluster.desired.now;
  if (rollout !== null && cluster.desired.versionNamed(rollout.to).nodes.includes(node)) cluster.deploys.countCrash();
}

/** Why the version is unhealthy, or null. The main version is judged only while the one that it replaces can return. */
export function findFailure(cluster: ClusterContext, version: AppVersion): Reason | null {
  const { desired } = cluster;
  const { rollout } = desired.now;
  if (version === desired.main && (rollout === null || rollout.kind === 'move')) return null;
  if (rollout?.to === version.name && !version.nodes.some((node) => desired.wants(node)))
    return ownReason('its nodes are drained');
  const slots = cluster.workers.slots.filter(({ id }) => version.nodes.includes(id));
  const down = slots.find(failsToStart);
  if (down !== undefined) return because(`${down.id} does not start`, down.reason);
  if (cluster.deploys.crashes >= crashesMax) {
    const reason = slots.find((slot) => slot.reason !== null)?.reason ?? null;
    return because(`its nodes have crashed ${cluster.deploys.crashes} times`, reason);
  }
  const failure = cluster.versionTotals.failureOf(version);
  return failure === null ? null : ownReason(failure);
}

/** Why a rollout must not end with this version, although it has had too few requests for `findFailure`. Null if it may. */
export function findDoubt({ versionTotals }: ClusterContext, version: AppVersion): Reason | null {
  const doubt = versionTotals.doubtOf(version);
  return doubt === null ? null : ownReason(doubt);
}

/** Names that no node has. A stopping node keeps its name until it has ended. */
export const nextNodes = ({ desired, workers }: ClusterContext, count: number): readonly NodeId[] =>
  freeNodes([...nodesOf(desired.now), ...workers.slots.map(({ id }) => id)], count);

/**
 * Has the version's serving workers end their requests and close their sockets, and then calls `next`. They hold new requests back until
 * they leave the ring, or until `next` returns false. Does nothing while an earlier call waits.
 */
export function afterStandby(cluster: ClusterContext, version: AppVersion, graceMs: number, next: () => boolean): void {
  const { control, deploys, views } = cluster;
  if (deploys.awaitsStandby) return;
  deploys.awaitsStandby = true;
  const peers = version.nodes.flatMap((node) => (views.ring.includes(node) ? control.of('app', node) : []));
  const replies = peers.map(async (peer) => {
    const reply = await control.ask(peer, { kind: 'stand-by', graceMs }, graceMs + standbyMarginMs);
    if (reply === null || reply.running === 0) return;
    cluster.warn(
      `${peer.name} still runs ${reply.running} of its requests after ${graceMs / 1_000} s. They go on beside those of the next worker`,
    );
  });
  void Promise.all(replies).then(() => {
    deploys.awaitsStandby = false;
    if (isEnding(cluster) || !next()) for (const peer of peers) peer.send({ kind: 'serve' });
  });
}

/** The time for the requests of a version that is rolled back. Its fault may be that they never end. */
export const rollbackGraceMs = ({ options }: ClusterContext): number =>
  Math.min(options.drainMs, options.deadlineMs / 2);

/** The last users of `from` are about to move: removes its pins, and makes `to` the main version if `from` was. */
export function promote(cluster: ClusterContext, from: AppVersion, to: AppVersion): void {
  const { desired } = cluster;
  if (from === desired.main) {
    const others = desired.now.versions.filter((one) => one !== from && one !== to);
    desired.change({ versions: [{ ...to, share: 0 }, from, ...others], isDeployed: true });
    welcomeBalancers(cluster);
  }
  cluster.overrides.settle(desired.now.versions, from.arm);
}

export function stopSource(cluster: ClusterContext, from: AppVersion): void {
  setNodes(cluster, { versions: cluster.desired.versionsWith({ ...from, nodes: [] }) });
  // The names of its nodes will be free for others.
  publishStandby(cluster);
  report(cluster, `all users of ${from.name} have moved: its nodes are stopping`);
}

export function removeSource(cluster: ClusterContext, { from, to }: Rollout): void {
  endRollout(cluster);
  removeVersion(cluster, from);
  report(cluster, `${from} is removed, and ${to} serves its users`);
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

export function recordRecall(
  cluster: ClusterContext,
  { name, folder }: AppVersion,
  why: Reason,
  warning?: string,
): void {
  cluster.deploys.recordRecall({ version: name, why, ...(warning !== undefined && { warning }) });
  cluster.desired.change({ withdrawn: folder });
}

export function reportRecall(cluster: ClusterContext, name: string, why: Reason, to = cluster.desired.main.name): void {
  const messageOf = (words: string) => `${name} is rolled back, ${words}: its users go to ${to}`;
  report(cluster, messageOf(why.text), messageOf(why.open));
}

export function report({ emit }: ClusterContext, message: string, openMessage = message): void {
  emit({ kind: 'operation', node: null, change: 'version', message, ...(openMessage !== message && { openMessage }) });
}
