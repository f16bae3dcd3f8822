import { dirname, sep } from 'node:path';
import { formatDuration } from '@limpet/config';
import { nodeIdAt, unreachable } from '@limpet/core';
import { because, ownReason, type Reason } from '../../base/events.ts';
import { reasonOf } from '../../base/files.ts';
import { failsToStart, type NodeSlot } from '../../processes/slot.ts';
import { runTrial } from '../../processes/trial.ts';
import type { AppVersion, StopFirstRollout } from '../../settings/desired-state.ts';
import { fileOf } from '../../settings/releases.ts';
import {
  type StopFirstEffect,
  type StopFirstEvent,
  type StopFirstFacts,
  stepStopFirst,
  type WorkerPhase,
} from '../../settings/stop-first.ts';
import { type ClusterContext, isEnding } from '../context.ts';
import { setNodes, stopOnlyNode } from '../operations.ts';
import { publishPlacement } from '../placement.ts';
import { dismissWorker } from '../view-change.ts';
import { welcomeBalancers } from '../welcome.ts';
import {
  beginRollout,
  findDoubt,
  findFailure,
  nextNodes,
  recordRecall,
  removeSource,
  report,
  reportRecall,
  rollbackGraceMs,
} from './rollout-steps.ts';

// A rollout of the kind `stop-first` ends the only worker before it starts the next one. Its rules are in settings/stop-first.ts.

/** Takes the steps that are due, if the rollout is of this kind. Call also when a worker has ended, before its node starts another. */
export function advanceStopFirst(cluster: ClusterContext): void {
  for (let seen = null; !isEnding(cluster); ) {
    const { rollout } = cluster.desired.now;
    if (rollout?.kind !== 'stop-first' || rollout === seen) return;
    seen = rollout;
    step(cluster, rollout, { kind: 'tick', facts: collectFacts(cluster, rollout) });
  }
}

/** Rolls back a rollout of this kind to this version. Returns the old version's name, or null if there is no such rollout. */
export function recallStopFirst(cluster: ClusterContext, name: string): string | null {
  const { rollout } = cluster.desired.now;
  if (rollout?.kind !== 'stop-first' || rollout.to !== name || rollout.isRollback) return null;
  step(cluster, rollout, { kind: 'recalled' });
  advanceStopFirst(cluster);
  return rollout.from;
}

/** Whether the files of one version may have replaced those of the other. */
export function mayShareFiles({ options: { app } }: ClusterContext, ...versions: [AppVersion, AppVersion]): boolean {
  const [one = '', other = ''] = versions.map((version) => (app === null ? '' : dirname(fileOf(app, version)) + sep));
  return one.startsWith(other) || other.startsWith(one);
}

function step(cluster: ClusterContext, before: StopFirstRollout, event: StopFirstEvent): void {
  const { rollout, effects } = stepStopFirst(before, event, Date.now());
  // `start` stores the rollout together with the nodes, so that a new supervisor finds both or neither.
  if (rollout !== before && effects[0]?.kind !== 'start') cluster.desired.change({ rollout });
  for (const effect of effects) perform(cluster, rollout, effect);
}

function perform(cluster: ClusterContext, rollout: StopFirstRollout, effect: StopFirstEffect): void {
  const { desired, deploys } = cluster;
  const [from, to] = [desired.versionNamed(rollout.from), desired.versionNamed(rollout.to)];
  switch (effect.kind) {
    case 'try':
      if (!deploys.isTrying) void tryVersion(cluster, from, to);
      return;
    case 'stop':
      stopSource(cluster, from, rollout.isRollback ? rollbackGraceMs(cluster) : cluster.options.drainMs);
      return;
    case 'start':
      startTarget(cluster, rollout, from, to);
      return;
    case 'served': {
      const waitedMs = deploys.endWait(performance.now());
      if (waitedMs !== null)
        report(cluster, `${to.name} serves, and requests have waited up to ${formatDuration(waitedMs)} for it`);
      return;
    }
    case 'move': {
      const overMs = rollout.isRollback ? 0 : rollout.overMs;
      beginRollout(cluster, { kind: 'move', from: from.name, to: to.name, overMs, sinceMs: null, part: 0 });
      setNodes(cluster, { versions: desired.versionsWith({ ...to, nodes: nextNodes(cluster, from.nodes.length) }) });
      cluster.warn(`the cluster has several nodes by now, so ${to.name} starts while ${from.name} serves`);
      return;
    }
    case 'back':
      deploys.endTrial();
      deploys.forgetCrashes();
      recordRecall(cluster, from, effect.why, effect.hasStarted ? warnOfSameFile(cluster, from, to) : undefined);
      reportRecall(cluster, from.name, effect.why, to.name);
      return;
    case 'end':
      removeSource(cluster, rollout);
      return;
    default:
      unreachable(effect);
  }
}

/** The node of the version that the operator wants to run. */
const slotOf = ({ workers, desired }: ClusterContext, name: string): NodeSlot | undefined =>
  workers.slots.find(({ id, version }) => version.name === name && desired.wants(id));

function phaseOf({ views }: ClusterContext, slot: NodeSlot | undefined): WorkerPhase {
  if (slot?.worker == null) return 'down';
  if (slot.worker.leaving || slot.worker.hasClosedServer) return 'ending';
  return slot.worker.readyAt !== null && views.ring.includes(slot.id) ? 'serving' : 'starting';
}

function collectFacts(cluster: ClusterContext, { from, to, isRollback }: StopFirstRollout): StopFirstFacts {
  const { desired, workers } = cluster;
  const [source, target] = [slotOf(cluster, from), slotOf(cluster, to)];
  const others = workers.slots.filter((slot) => slot !== source);
  const isWanted = others.some(({ id, givenUp }) => desired.wants(id) && !givenUp);
  // The old version has worked, so it is never given up: what keeps it from starting may pass.
  if (isRollback && target !== undefined) target.restarts.everReady = true;
  return {
    source: phaseOf(cluster, source),
    target: phaseOf(cluster, target),
    others: isWanted ? 'wanted' : others.some(({ worker }) => worker !== null) ? 'ending' : 'none',
    startFailure: target === undefined ? ownReason('its nodes are drained') : findStartFailure(target),
    failure: findFailure(cluster, desired.versionNamed(to)),
    doubt: findDoubt(cluster, desired.versionNamed(to)),
    readyForMs: performance.now() - (target?.worker?.readyAt ?? performance.now()),
  };
}

/** All users wait for the first start of a new version, so it gets no second attempt. */
function findStartFailure(slot: NodeSlot): Reason | null {
  const hasFailedFirst = !slot.restarts.everReady && slot.worker === null && slot.reason !== null;
  return hasFailedFirst || failsToStart(slot) ? because(`${slot.id} does not start`, slot.reason) : null;
}

async function tryVersion(cluster: ClusterContext, from: AppVersion, version: AppVersion): Promise<void> {
  const { deploys, desired, environment, port } = cluster;
  const signal = deploys.beginTrial();
  const [node = nodeIdAt(1)] = nextNodes(cluster, 1);
  const result = await runTrial(environment, { version, node, publicPort: port.number }, signal);
  const { rollout } = desired.now;
  if (signal.aborted || rollout?.kind !== 'stop-first') return;
  deploys.endTrial();
  if ('reached' in result) report(cluster, `${version.name} has run in a trial until it ${result.reached}`);
  const remedy = `If the app only refuses to start beside another copy, use limpet restart, or deploy from a folder beside that of ${from.name}`;
  const explain = (why: string): string =>
    `it does not start in a trial: ${why}. ${from.name} was not stopped. ${remedy}`;
  const failure =
    'failure' in result ? { text: explain(result.failure.text), open: explain(result.failure.open) } : null;
  step(cluster, rollout, { kind: 'trial-ended', failure });
  advanceStopFirst(cluster);
}

function stopSource(cluster: ClusterContext, from: AppVersion, drainMs: number): void {
  const worker = slotOf(cluster, from.name)?.worker;
  if (worker == null) return;
  if (worker.readyAt === null) void dismissWorker(cluster, worker, 0);
  // A worker that hangs would not notice a request to stop.
  else if (cluster.health.isEveryNodeSuspect) cluster.health.killIfHung(worker);
  else
    stopOnlyNode(cluster, worker, drainMs).catch((error: unknown) =>
      cluster.workers.warnOnce(`${worker.slot.id} cannot be stopped yet: ${reasonOf(error)}`),
    );
}

function startTarget(cluster: ClusterContext, rollout: StopFirstRollout, from: AppVersion, to: AppVersion): void {
  const { desired, deploys } = cluster;
  const [source, target] = [
    { ...from, nodes: [] },
    { ...to, share: 0, nodes: nextNodes(cluster, 1) },
  ];
  const others = desired.now.versions.filter((one) => one !== from && one !== to);
  deploys.beginWait(performance.now());
  setNodes(cluster, { versions: [target, source, ...others], rollout, isDeployed: true });
  cluster.overrides.settle(desired.now.versions, from.arm);
  publishPlacement(cluster);
  welcomeBalancers(cluster);
  report(cluster, `${from.name} has ended, and ${to.name} starts on ${target.nodes.join(' ')}`);
}

/** A process loads the files that are there, so a version whose file was deployed again cannot come back as it was. */
function warnOfSameFile(cluster: ClusterContext, recalled: AppVersion, restored: AppVersion): string | undefined {
  const { app } = cluster.options;
  if (app === null || fileOf(app, recalled) !== fileOf(app, restored)) return undefined;
  const warning = `${restored.name} starts again from ${fileOf(app, restored)}, as ${recalled.name} did. If you have overwritten its code, restore that and deploy again`;
  cluster.warn(warning);
  return warning;
}
