import { firstCanarySlot, isVersionName, type NodeId, unreachable } from '@limpet/core';
import { badCommand, because, ownReason, type Reason } from '../base/events.ts';
import type { NodeSlot } from '../processes/slot.ts';
import {
  type AppProgram,
  type AppVersion,
  type DesiredState,
  freeNodes,
  nodesOf,
  type Rollout,
  versionsMax,
} from '../settings/desired-state.ts';
import {
  decideKept,
  decideSwitch,
  type KeptFacts,
  keepMain,
  keptOf,
  releaseVersionSlot,
  settlePins,
} from '../settings/kept-versions.ts';
import { decideRollout, nextVersionSlot } from '../settings/rollout.ts';
import type { ClusterContext } from './context.ts';
import { assertApp, clusterNodesMax, setNodes } from './operations.ts';
import { isPlacementPublished, publishPlacement } from './placement.ts';
import { welcomeBalancers } from './welcome.ts';

/*
 * Versions of the app side by side. `deploy` starts the new nodes and records a rollout, `advanceVersions`
 * moves the users in steps and removes the old version, and `recallVersion` is a rollout in the other direction. A deploy that keeps the old
 * version moves nobody: it switches the main version, and `advanceKept` ends the old one later.
 */

/** A rollout is rolled back after this many crashes of the new version's nodes. */
const crashesMax = 3;

/** A version to be started beside those that run. */
export interface NewVersion extends Pick<AppVersion, 'errorsMax'> {
  /** Null: `v2`, or whichever number is next. */
  readonly name: string | null;
  readonly program: AppProgram;
  /** Null: as many as the main version has. */
  readonly nodes: number | null;
}

/** Starts a version, and has all users of the main one move to it within `overMs`, or with `keepMs` at their next page load. */
export function deploy(cluster: ClusterContext, fresh: NewVersion, overMs: number, keepMs: number): AppVersion {
  assertNoRollout(cluster);
  const version = startVersion(cluster, fresh, 0, false);
  const { name: from } = cluster.desired.main;
  beginRollout(cluster, { from, to: version.name, overMs, ...(keepMs > 0 && { keepMs }) });
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and will replace ${from}`);
  return version;
}

/** Starts a version that gets `share` percent of the new users. */
export function startCanary(cluster: ClusterContext, fresh: NewVersion, share: number): AppVersion {
  const version = startVersion(cluster, fresh, share, true);
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and gets ${share} % of the new users`);
  welcomeBalancers(cluster);
  return version;
}

function startVersion(cluster: ClusterContext, fresh: NewVersion, share: number, isCanary: boolean): AppVersion {
  assertApp(cluster, 'start beside it');
  const { versions, lastArm } = cluster.desired.now;
  const number = Math.max(...versions.map((one) => Number(/^v(\d{1,6})$/.exec(one.name)?.[1] ?? 0))) + 1;
  const name = fresh.name ?? `v${number}`;
  if (!isVersionName(name))
    throw badCommand(`"${name}" is not a valid version name: use letters, digits, dot, dash, 32 at most`);
  if (versions.some((one) => one.name === name)) throw badCommand(`there is a version ${name} already`);
  if (versions.length >= versionsMax) throw badCommand(`there are ${versionsMax} versions already: recall one`);
  const count = fresh.nodes ?? versions[0].nodes.length;
  const taken = nodesOf({ versions });
  if (!Number.isInteger(count) || count < 1 || taken.length + count > clusterNodesMax) {
    throw badCommand(`cannot start ${count} nodes: a version needs at least one, and a cluster has at most 256`);
  }
  assertShare(cluster, name, share);
  if (cluster.lastRecall?.version === name) cluster.lastRecall = null;
  cluster.desired.change({ withdrawn: undefined });
  // A stopping node keeps its name until it has ended.
  const nodes = freeNodes([...taken, ...cluster.workers.slots.map(({ id }) => id)], count);
  const isPreferred = (one: number): boolean => cluster.sessionLog !== null || one >= firstCanarySlot === isCanary;
  // Each half rotates by itself, or every deploy after a canary would get version slot 0.
  const last = cluster.sessionLog === null ? (lastArm % firstCanarySlot) + (isCanary ? firstCanarySlot : 0) : lastArm;
  const versionSlot = nextVersionSlot(versions, last, versionsMax, isPreferred);
  const { program, errorsMax } = fresh;
  const version = {
    name,
    arm: versionSlot,
    program,
    nodes,
    share,
    errorsMax,
    ...(program.release && { folder: program.release.folder }),
  };
  const [main, ...others] = versions;
  setNodes(cluster, {
    versions: [main, ...others.map((one) => releaseVersionSlot(one, versionSlot)), version],
    lastArm: versionSlot,
  });
  publishPlacement(cluster);
  return version;
}

function beginRollout(cluster: ClusterContext, plan: Omit<Rollout, 'sinceMs' | 'part'>): void {
  cluster.rolloutCrashes = 0;
  cluster.desired.change({ rollout: { ...plan, sinceMs: null, part: 0 } });
  publishPlacement(cluster);
}

/** Rolls back an unhealthy version, and takes the next step of the rollout. */
export function advanceVersions(cluster: ClusterContext): void {
  const { desired } = cluster;
  cluster.versionTotals.sample(cluster.workers.slots);
  for (const version of desired.now.versions.slice(1)) {
    if (version.kept !== undefined) advanceKept(cluster, version);
    else if (desired.now.rollout === null) {
      const why = findFailure(cluster, version);
      if (why !== null) rollBack(cluster, version, why);
    }
  }
  const { rollout } = desired.now;
  if (rollout?.keepMs !== undefined) advanceSwitch(cluster, rollout, rollout.keepMs);
  else if (rollout !== null) advanceRollout(cluster, rollout);
}

/** A rollout that keeps the old version: switches when the new nodes are ready, and then watches them for `overMs`. */
function advanceSwitch(cluster: ClusterContext, rollout: Rollout, keepMs: number): void {
  const { desired, views } = cluster;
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
  if (step === 'end') endRollout(cluster);
  if (step !== 'switch') return;
  const versions = keepMain(desired.now.versions, to, nowMs + keepMs);
  desired.change({ versions, rollout: { ...rollout, sinceMs: nowMs, part: 1 }, isDeployed: true });
  publishVersions(cluster);
  report(cluster, `${to.name} serves each page load from now on, and ${rollout.from} is kept for open pages`);
}

function endRollout(cluster: ClusterContext): void {
  cluster.rolloutCrashes = 0;
  cluster.desired.change({ rollout: null });
}

function publishVersions(cluster: ClusterContext): void {
  publishPlacement(cluster);
  welcomeBalancers(cluster);
}

function advanceKept(cluster: ClusterContext, version: AppVersion): void {
  const { desired, views, workers, overrides } = cluster;
  const step = decideKept(version, {
    nowMs: Date.now(),
    nodes: workers.slots
      .filter((slot) => slot.version.name === version.name)
      .map((slot) => ({ id: slot.id, state: stateOf(slot) })),
    pins: overrides.length,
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
function endKept(cluster: ClusterContext, version: AppVersion, why: string): void {
  const { desired } = cluster;
  // Nothing is left to roll back to.
  if (desired.now.rollout?.from === version.name) endRollout(cluster);
  stopKept(cluster, desired.versionsWith({ ...version, nodes: [] }), version.arm);
  report(cluster, `${version.name} ends, because ${why}: its users go to ${desired.main.name}`);
}

function stopKept(cluster: ClusterContext, versions: DesiredState['versions'], endedVersionSlot: number): void {
  cluster.desired.change({ versions });
  cluster.overrides = settlePins(cluster.overrides, versions, endedVersionSlot);
  // The placement comes first, or each drain would move sessions to the version's next node.
  publishVersions(cluster);
  setNodes(cluster, { versions });
}

/** Makes the newest kept version the main one again, for all users at once. Returns its name. */
export function rollBackDeploy(cluster: ClusterContext): string {
  const { rollout } = cluster.desired.now;
  if (rollout?.to !== cluster.desired.main.name || rollout.keepMs === undefined) assertNoRollout(cluster);
  restoreKept(cluster, ownReason('as requested'));
  return cluster.desired.main.name;
}

function restoreKept(cluster: ClusterContext, why: Reason): void {
  const { desired, workers } = cluster;
  const [broken, ...others] = desired.now.versions;
  const [newest] = keptOf(desired.now.versions);
  if (newest === undefined)
    throw badCommand(
      'no old version is kept: deploy its file again. A deploy with --keep-old can be rolled back at once',
    );
  const { kept: _, ...restored } = newest;
  const taken = [...nodesOf(desired.now), ...workers.slots.map(({ id }) => id)];
  const nodes = [...newest.nodes, ...freeNodes(taken, Math.max(0, broken.nodes.length - newest.nodes.length))];
  const ending = { ...broken, nodes: [], kept: { untilMs: Date.now(), arms: [] } };
  endRollout(cluster);
  recordRecall(cluster, broken, why);
  stopKept(cluster, [{ ...restored, nodes }, ending, ...others.filter((one) => one !== newest)], broken.arm);
  reportRecall(cluster, broken.name, why);
}

function advanceRollout(cluster: ClusterContext, rollout: Rollout): void {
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
  cluster.overrides = settlePins(cluster.overrides, desired.now.versions, from.arm);
}

function removeVersion(cluster: ClusterContext, name: string): void {
  const [main, ...others] = cluster.desired.now.versions.filter((version) => version.name !== name);
  if (main === undefined) throw new Error('broken invariant: the last version has ended');
  cluster.desired.change({ versions: [main, ...others] });
  cluster.versionTotals.forget(name);
  publishVersions(cluster);
}

/** Call when a node has crashed or exited by itself. */
export function countCrash(cluster: ClusterContext, node: NodeId): void {
  const { rollout } = cluster.desired.now;
  if (rollout !== null && cluster.desired.versionNamed(rollout.to).nodes.includes(node)) cluster.rolloutCrashes += 1;
}

/** Why the version is unhealthy, or null. The main version is judged only while the one that it replaces is kept. */
function findFailure(cluster: ClusterContext, version: AppVersion): Reason | null {
  if (version === cluster.desired.main && cluster.desired.now.rollout?.keepMs === undefined) return null;
  const slots = cluster.workers.slots.filter(({ id }) => version.nodes.includes(id));
  const down = slots.find(({ givenUp }) => givenUp);
  if (down !== undefined) return because(`${down.id} does not start`, down.reason);
  if (cluster.rolloutCrashes >= crashesMax) {
    const reason = slots.find((slot) => slot.reason !== null)?.reason ?? null;
    return because(`its nodes have crashed ${cluster.rolloutCrashes} times`, reason);
  }
  const failure = cluster.versionTotals.failureOf(version);
  return failure === null ? null : ownReason(failure);
}

/** Sends all users of a version back to the main one; then its nodes end. */
export function recallVersion(cluster: ClusterContext, name: string): void {
  const version = sideVersion(cluster, name);
  if (version.kept === undefined) rollBack(cluster, version, ownReason('as requested'));
  else if (version.nodes.length > 0) endKept(cluster, version, 'it is recalled');
}

function rollBack(cluster: ClusterContext, version: AppVersion, why: Reason): void {
  const { name: main } = cluster.desired.main;
  // The target of the running rollout can be recalled at any stage.
  if (cluster.desired.now.rollout?.to !== version.name) assertNoRollout(cluster);
  changeShare(cluster, version, 0);
  recordRecall(cluster, version, why);
  beginRollout(cluster, { from: version.name, to: main, overMs: 0 });
  reportRecall(cluster, version.name, why);
}

function recordRecall(cluster: ClusterContext, { name, folder }: AppVersion, why: Reason): void {
  cluster.lastRecall = { version: name, why };
  cluster.desired.change({ withdrawn: folder });
}

function reportRecall(cluster: ClusterContext, name: string, why: Reason): void {
  const messageOf = (words: string) => `${name} is rolled back, ${words}: its users go to ${cluster.desired.main.name}`;
  report(cluster, messageOf(why.text), messageOf(why.open));
}

/** Applies to new users only. Existing users keep their version. */
export function setShare(cluster: ClusterContext, name: string, share: number): void {
  const version = sideVersion(cluster, name);
  if (version.kept !== undefined)
    throw badCommand(`${name} is kept for open pages only: limpet rollback brings it back`);
  assertShare(cluster, name, share);
  changeShare(cluster, version, share);
  report(cluster, `${name} gets ${share} % of the new users`);
}

function changeShare(cluster: ClusterContext, version: AppVersion, share: number): void {
  cluster.desired.change({ versions: cluster.desired.versionsWith({ ...version, share }) });
  welcomeBalancers(cluster);
}

function assertShare({ desired }: ClusterContext, name: string, share: number): void {
  const others = desired.now.versions.slice(1).reduce((sum, one) => sum + (one.name === name ? 0 : one.share), 0);
  if (share >= 0 && share + others <= 100) return;
  throw badCommand(`the share must be 0 to ${100 - others} percent, not ${share}: other versions have ${others}`);
}

function assertNoRollout({ desired }: ClusterContext): void {
  const { rollout } = desired.now;
  if (rollout === null) return;
  throw badCommand(`a rollout from ${rollout.from} to ${rollout.to} is in progress: wait until it ends`);
}

/** Throws for the main version. */
function sideVersion({ desired }: ClusterContext, name: string): AppVersion {
  const version = desired.versionNamed(name);
  if (version !== desired.main) return version;
  throw badCommand(`${name} is the main version: it gets all users that no other version gets`);
}

function report({ emit }: ClusterContext, message: string, openMessage = message): void {
  emit({ kind: 'operation', node: null, change: 'version', message, ...(openMessage !== message && { openMessage }) });
}
