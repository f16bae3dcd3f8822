import { firstCanarySlot, isVersionName } from '@limpet/core';
import { badCommand, ownReason } from '../../base/events.ts';
import { type AppProgram, type AppVersion, nodesOf, type Rollout, versionsMax } from '../../settings/desired-state.ts';
import { releaseVersionSlot } from '../../settings/kept-versions.ts';
import { nextVersionSlot, watchMs } from '../../settings/rollout.ts';
import type { ClusterContext } from '../context.ts';
import { assertApp, clusterNodesMax, markAppApplied, setNodes } from '../operations.ts';
import { publishPlacement } from '../placement.ts';
import { welcomeBalancers } from '../welcome.ts';
import { advanceChangeover, recallChangeover } from './rollout-changeover.ts';
import { advanceMove, rollBack } from './rollout-move.ts';
import { assertNoRollout, beginRollout, changeShare, findFailure, nextNodes, report } from './rollout-steps.ts';
import { advanceStopFirst, mayShareFiles, recallStopFirst } from './rollout-stop-first.ts';
import { advanceKept, advanceSwitch, endKept } from './rollout-switch.ts';

// The commands for versions of the app side by side. `deploy` only adds the new version and records a rollout. A timer then calls
// `advanceVersions`, which takes the next step in the file of the rollout's kind.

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

/** A version that has been started. `warning` and `note` are for the operator. */
export type StartedVersion = AppVersion & { readonly warning?: string; readonly note?: string };

const changeoverNote =
  'with --over 0s, the new process starts while the old one still serves. If the app reads its data from files at its start, it loses what the old process saves after that. Deploy such an app without --over';

/** Starts a version, and has all users of the main one move to it: in steps, at their next page load, or with one node in one step. */
export function deploy(cluster: ClusterContext, fresh: NewVersion, times: DeployTimes): StartedVersion {
  const { overMs, isOverDefault, keepMs } = times;
  assertNoRollout(cluster);
  const { main, now } = cluster.desired;
  const isSingle = hasOneNode(cluster) && (fresh.nodes ?? main.nodes.length) === 1;
  const isPlain = isSingle && keepMs === 0 && isOverDefault;
  const beside = now.versions.slice(1).find(({ nodes }) => nodes.some((node) => cluster.desired.wants(node)));
  const version = planVersion(cluster, fresh, 0, false);
  const course = { from: main.name, to: version.name, overMs: isPlain ? watchMs : overMs, sinceMs: null, part: 0 };
  cluster.deploys.forgetWaits();
  markAppApplied(cluster);
  if (isPlain && beside === undefined) {
    // Only where the old version could not start again is it worth running the app's start twice.
    const needsTrial = mayShareFiles(cluster, main, version) || cluster.options.envFile.length > 0;
    const stage = needsTrial ? 'trial' : 'stop';
    addVersion(cluster, { ...version, nodes: [] }, { kind: 'stop-first', ...course, stage, isRollback: false });
    report(cluster, `${version.name} will start on ${version.nodes.join(' ')} when ${main.name} has ended`);
    advanceStopFirst(cluster);
    return version;
  }
  const isChangeover = isSingle && keepMs === 0 && course.overMs === 0;
  if (isChangeover) addVersion(cluster, version, { kind: 'changeover', ...course, watchMs: 0 });
  else addVersion(cluster, version, keepMs > 0 ? { kind: 'switch', ...course, keepMs } : { kind: 'move', ...course });
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and will replace ${main.name}`);
  if (!isSingle) return version;
  if (isChangeover) return { ...version, note: changeoverNote };
  if (keepMs > 0)
    return warnOfTwoProcesses(cluster, version, '--keep-old', 'deploy with --keep-old 0s and without --over');
  return isPlain
    ? warnOfTwoProcesses(cluster, version, `${beside?.name} running`, `first run limpet canary recall ${beside?.name}`)
    : warnOfTwoProcesses(cluster, version, '--over', 'deploy without --over');
}

const hasOneNode = ({ desired }: ClusterContext): boolean =>
  desired.main.nodes.filter((node) => desired.wants(node)).length === 1;

function warnOfTwoProcesses(
  cluster: ClusterContext,
  version: AppVersion,
  cause: string,
  remedy: string,
): StartedVersion {
  const warning = `with ${cause}, two processes will serve at once, each with its own memory, so one may overwrite what users have changed in the other. If the app needs a single process, ${remedy}`;
  cluster.warn(warning);
  return { ...version, warning };
}

/** Starts a version that gets `share` percent of the new users. */
export function startCanary(cluster: ClusterContext, fresh: NewVersion, share: number): StartedVersion {
  const version = planVersion(cluster, fresh, share, true);
  addVersion(cluster, version, null);
  report(cluster, `${version.name} starts on ${version.nodes.join(' ')} and gets ${share} % of the new users`);
  welcomeBalancers(cluster);
  return hasOneNode(cluster) ? warnOfTwoProcesses(cluster, version, 'a canary', 'use limpet deploy') : version;
}

/** Throws LIMPET_BAD_COMMAND if the version cannot be added. Changes nothing. */
function planVersion(cluster: ClusterContext, fresh: NewVersion, share: number, isCanary: boolean): AppVersion {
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
  const nodes = nextNodes(cluster, count);
  const isPreferred = (one: number): boolean => cluster.sessionLog !== null || one >= firstCanarySlot === isCanary;
  // Each half rotates by itself, or every deploy after a canary would get version slot 0.
  const last = cluster.sessionLog === null ? (lastArm % firstCanarySlot) + (isCanary ? firstCanarySlot : 0) : lastArm;
  const versionSlot = nextVersionSlot(versions, last, versionsMax, isPreferred);
  const { program, errorsMax } = fresh;
  return {
    name,
    arm: versionSlot,
    program,
    nodes,
    share,
    errorsMax,
    ...(program.release && { folder: program.release.folder }),
  };
}

/** Starts the version's nodes, and begins the rollout to it if there is one. */
function addVersion(cluster: ClusterContext, version: AppVersion, rollout: Rollout | null): void {
  const [main, ...others] = cluster.desired.now.versions;
  cluster.deploys.forgetRecall(version.name);
  setNodes(cluster, {
    versions: [main, ...others.map((one) => releaseVersionSlot(one, version.arm)), version],
    lastArm: version.arm,
    withdrawn: undefined,
  });
  publishPlacement(cluster);
  if (rollout !== null) beginRollout(cluster, rollout);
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
  else advanceStopFirst(cluster);
}

/** Sends all users of a version back to the main one; then its nodes end. */
export function recallVersion(cluster: ClusterContext, name: string): void {
  if ((recallStopFirst(cluster, name) ?? recallChangeover(cluster, name)) !== null) return;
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
