import { badCommand, ownReason, type Reason } from '../../base/events.ts';
import type { NodeSlot } from '../../processes/slot.ts';
import type { AppVersion, DesiredState, SwitchRollout } from '../../settings/desired-state.ts';
import { decideKept, decideSwitch, type KeptFacts, keepMain, keptOf } from '../../settings/kept-versions.ts';
import type { ClusterContext } from '../context.ts';
import { setNodes } from '../operations.ts';
import { isPlacementPublished } from '../placement.ts';
import { recallChangeover } from './rollout-changeover.ts';
import { rollBack } from './rollout-move.ts';
import {
  afterStandby,
  assertNoRollout,
  endRollout,
  findDoubt,
  findFailure,
  nextNodes,
  publishVersions,
  recordRecall,
  removeVersion,
  report,
  reportRecall,
  rollbackGraceMs,
} from './rollout-steps.ts';
import { recallStopFirst } from './rollout-stop-first.ts';

// A rollout of the kind `switch` (`--keep-old`) moves nobody: it switches the main version, and `advanceKept` ends the old one later.

/** A rollout that keeps the old version: switches when the new nodes are ready, and then watches them for `overMs`. */
export function advanceSwitch(cluster: ClusterContext, rollout: SwitchRollout): void {
  const { desired, views } = cluster;
  if (cluster.deploys.awaitsStandby) return;
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(cluster, to);
  if (failure !== null) {
    if (to === desired.main) restoreKept(cluster, failure);
    else rollBack(cluster, to, failure);
    return;
  }
  const nowMs = Date.now();
  const isInRing = to.nodes.every((node) => !desired.wants(node) || views.ring.includes(node));
  // After the switch, page loads change the view all the time.
  const isPlaced = rollout.sinceMs === null ? views.settled : views.view?.homing?.main === to.arm;
  const step = decideSwitch(rollout, { nowMs, isReady: isInRing && isPlaced });
  const doubt = step === 'end' ? findDoubt(cluster, to) : null;
  if (doubt !== null) restoreKept(cluster, doubt);
  else if (step === 'end') endRollout(cluster);
  if (step !== 'switch') return;
  const versions = keepMain(desired.now.versions, to, nowMs + rollout.keepMs);
  desired.change({ versions, rollout: { ...rollout, sinceMs: nowMs, part: 1 }, isDeployed: true });
  publishVersions(cluster);
  report(cluster, `${to.name} serves each page load from now on, and ${rollout.from} is kept for open pages`);
}

export function advanceKept(cluster: ClusterContext, version: AppVersion): void {
  const { desired, views, workers, overrides } = cluster;
  const step = decideKept(version, {
    nowMs: Date.now(),
    nodes: workers.slots
      .filter((slot) => slot.version.name === version.name)
      .map((slot) => ({ id: slot.id, state: stateOf(slot) })),
    pins: overrides.all.length,
    // All nodes stay for as long as the new version may be rolled back.
    isSettled: views.settled && isPlacementPublished(cluster) && desired.now.rollout?.from !== version.name,
    isOldest: version === keptOf(desired.now.versions).at(-1),
  });
  if (step.kind === 'end') endKept(cluster, version, step.why);
  else if (step.kind === 'retire') {
    const nodes = version.nodes.filter((node) => node !== step.node);
    setNodes(cluster, { versions: desired.versionsWith({ ...version, nodes }) });
  } else if (step.kind === 'remove') {
    removeVersion(cluster, version.name);
    report(cluster, `${version.name} is removed, and ${desired.main.name} serves its users`);
  }
}

function stateOf({ givenUp, worker }: NodeSlot): KeptFacts['nodes'][number]['state'] {
  if (worker === null || worker.readyAt === null) return givenUp ? 'given-up' : 'down';
  return worker.stats.inFlight === 0 && worker.stats.webSockets === 0 ? 'idle' : 'busy';
}

/** The main version gets all remaining users at once, and the nodes are drained. */
export function endKept(cluster: ClusterContext, version: AppVersion, why: string): void {
  const { desired } = cluster;
  // Nothing is left to roll back to.
  if (desired.now.rollout?.from === version.name) endRollout(cluster);
  stopKept(cluster, desired.versionsWith({ ...version, nodes: [] }), version.arm);
  report(cluster, `${version.name} ends, because ${why}: its users go to ${desired.main.name}`);
}

function stopKept(cluster: ClusterContext, versions: DesiredState['versions'], endedVersionSlot: number): void {
  cluster.desired.change({ versions });
  cluster.overrides.settle(versions, endedVersionSlot);
  // The placement comes first, or each drain would move sessions to the version's next node.
  publishVersions(cluster);
  setNodes(cluster, { versions });
}

/** Makes the newest kept version the main one again, for all users at once. Returns its name. */
export function rollBackDeploy(cluster: ClusterContext): string {
  const { rollout } = cluster.desired.now;
  const restored = rollout && (recallStopFirst(cluster, rollout.to) ?? recallChangeover(cluster, rollout.to));
  if (restored !== null) return restored;
  if (rollout?.kind !== 'switch' || rollout.to !== cluster.desired.main.name) assertNoRollout(cluster);
  return restoreKept(cluster, ownReason('as requested'));
}

/** Returns the name of the version that is restored. A single node first ends its requests and closes its sockets. */
function restoreKept(cluster: ClusterContext, why: Reason): string {
  const { desired } = cluster;
  const { main } = desired;
  const [newest] = keptOf(desired.now.versions);
  if (newest === undefined)
    throw badCommand(
      'no old version is kept: deploy its file again. A deploy with --keep-old can be rolled back at once',
    );
  if (main.nodes.length > 1) switchBack(cluster, newest, why);
  else
    afterStandby(cluster, main, rollbackGraceMs(cluster), () => {
      // It may have ended meanwhile.
      const kept = keptOf(desired.now.versions).find(({ name }) => name === newest.name);
      if (kept !== undefined) switchBack(cluster, kept, why);
      return kept !== undefined;
    });
  return newest.name;
}

function switchBack(cluster: ClusterContext, newest: AppVersion, why: Reason): void {
  const { desired } = cluster;
  const [broken, ...others] = desired.now.versions;
  const { kept: _, ...restored } = newest;
  const nodes = [...newest.nodes, ...nextNodes(cluster, Math.max(0, broken.nodes.length - newest.nodes.length))];
  const ending = { ...broken, nodes: [], kept: { untilMs: Date.now(), arms: [] } };
  endRollout(cluster);
  recordRecall(cluster, broken, why);
  stopKept(cluster, [{ ...restored, nodes }, ending, ...others.filter((one) => one !== newest)], broken.arm);
  reportRecall(cluster, broken.name, why);
}
