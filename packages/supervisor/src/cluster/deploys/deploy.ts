import { firstCanarySlot, isVersionName } from '@limpet/core';
import { badCommand, ownReason } from '../../base/events.ts';
import { errorWindowMs } from '../../metrics/version-totals.ts';
import { type AppProgram, type AppVersion, freeNodes, nodesOf, versionsMax } from '../../settings/desired-state.ts';
import { releaseVersionSlot } from '../../settings/kept-versions.ts';
import { nextVersionSlot } from '../../settings/rollout.ts';
import type { ClusterContext } from '../context.ts';
import { assertApp, clusterNodesMax, markAppApplied, setNodes } from '../operations.ts';
import { publishPlacement } from '../placement.ts';
import { welcomeBalancers } from '../welcome.ts';
import { advanceChangeover, recallChangeover } from './rollout-changeover.ts';
import { advanceMove, rollBack } from './rollout-move.ts';
import { assertNoRollout, beginRollout, changeShare, findFailure, report } from './rollout-steps.ts';
import { advanceKept, advanceSwitch, endKept } from './rollout-switch.ts';

// The commands for versions of the app side by side. `deploy` only starts the new nodes and records a rollout. A timer then calls
// `advanceVersions`, which takes the next step in rollout-move.ts, rollout-switch.ts or rollout-changeover.ts.

/** A version to be started beside those that run. */
export interface NewVersion extends Pick<AppVersion, 'errorsMax'> {
  /** Null: `v2`, or whichever number is next. */
  readonly name: string | null;
  readonly program: AppProgram;
  /** Null: as many as the main version has. */
  readonly nodes: number | null;
}

/** What the operator has asked of a deploy. */
export interface DeployTimes {
  readonly overMs: number;
  readonly isOverDefault: boolean;
  readonly keepMs: number;
}

/** A version that has been started. `warning`: for the operator. */
export type StartedVersion = AppVersion & { readonly warning?: string };

/** How long the old worker of a single node stays on standby: the time over which the errors of a version are judged. */
const watchMs = errorWindowMs;

/** Starts a version, and has all users of the main one move to it: in steps, at their next page load, or with one node in one step. */
export function deploy(cluster: ClusterContext, fresh: NewVersion, times: DeployTimes): StartedVersion {
  const { overMs, isOverDefault, keepMs } = times;
  assertNoRollout(cluster);
  const version = startVersion(cluster, fresh, 0, false);
  const { name: from } = cluster.desired.main;
  const isSingle = hasOneNode(cluster) && version.nodes.length === 1;
  const course = { from, to: version.name, overMs, sinceMs: null, part: 0 };
  const isOneStep = isSingle && keepMs === 0 && (isOverDefault || overMs === 0);
  if (isOneStep)
    beginRollout(cluster, { kind: 'changeover', ...course, overMs: 0, watchMs: isOverDefault ? watchMs : 0 });
  else beginRollout(cluster, keepMs > 0 ? { kind: 'switch', ...course, keepMs } : { kind: 'move', ...course });
  markAppApplied(cluster);
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and will replace ${from}`);
  if (!isSingle || isOneStep) return version;
  const remedy = keepMs > 0 ? 'deploy with --keep-old 0s and without --over' : 'deploy without --over';
  return warnOfTwoProcesses(cluster, version, keepMs > 0 ? '--keep-old' : '--over', remedy);
}

const hasOneNode = ({ desired }: ClusterContext): boolean =>
  desired.main.nodes.filter((node) => desired.wants(node)).length === 1;

function warnOfTwoProcesses(
  cluster: ClusterContext,
  version: AppVersion,
  cause: string,
  remedy: string,
): StartedVersion {
  const warning = `with ${cause}, two processes will serve at once, each with its own memory, so one may overwrite what users have changed in the other. If the app needs a single process, ${remedy}, or use limpet restart instead`;
  cluster.warn(warning);
  return { ...version, warning };
}

/** Starts a version that gets `share` percent of the new users. */
export function startCanary(cluster: ClusterContext, fresh: NewVersion, share: number): StartedVersion {
  const version = startVersion(cluster, fresh, share, true);
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and gets ${share} % of the new users`);
  welcomeBalancers(cluster);
  return hasOneNode(cluster) ? warnOfTwoProcesses(cluster, version, 'a canary', 'use limpet deploy') : version;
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
  cluster.deploys.forgetRecall(name);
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

/** Rolls back an unhealthy version, and takes the next step of the rollout. */
export function advanceVersions(cluster: ClusterContext): void {
  const { desired } = cluster;
  cluster.versionTotals.sample(cluster.workers.slots);
  for (const version of desired.now.versions.slice(1)) {
    if (version.kept !== undefined) advanceKept(cluster, version);
    else if (desired.now.rollout === null && !cluster.deploys.awaitsStandby) {
      const why = findFailure(cluster, version);
      if (why !== null) rollBack(cluster, version, why);
    }
  }
  const { rollout } = desired.now;
  if (rollout?.kind === 'switch') advanceSwitch(cluster, rollout);
  else if (rollout?.kind === 'move') advanceMove(cluster, rollout);
  else if (rollout?.kind === 'changeover') advanceChangeover(cluster, rollout);
}

/** Sends all users of a version back to the main one; then its nodes end. */
export function recallVersion(cluster: ClusterContext, name: string): void {
  if (recallChangeover(cluster, name) !== null) return;
  const version = sideVersion(cluster, name);
  if (version.kept === undefined) rollBack(cluster, version, ownReason('as requested'));
  else if (version.nodes.length > 0) endKept(cluster, version, 'it is recalled');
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

function assertShare({ desired }: ClusterContext, name: string, share: number): void {
  const others = desired.now.versions.slice(1).reduce((sum, one) => sum + (one.name === name ? 0 : one.share), 0);
  if (share >= 0 && share + others <= 100) return;
  throw badCommand(`the share must be 0 to ${100 - others} percent, not ${share}: other versions have ${others}`);
}

/** Throws for the main version. */
function sideVersion({ desired }: ClusterContext, name: string): AppVersion {
  const version = desired.versionNamed(name);
  if (version !== desired.main) return version;
  throw badCommand(`${name} is the main version: it gets all users that no other version gets`);
}
