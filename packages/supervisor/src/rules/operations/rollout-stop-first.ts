import { dirname, sep } from 'node:path';
import { formatDuration } from '@limpet/config';
import { nodeIdAt, unreachable } from '@limpet/core';
import type { AppVersion, StopFirstRollout } from '../../base/desired-state.ts';
import { because, ownReason, type Reason } from '../../base/events.ts';
import type { TrialResult } from './events.ts';
import { settlePins } from './kept-versions.ts';
import { dismissWorker, publishPlacement, stopOnlyNode } from './members.ts';
import { failsToStart, type NodeSlot } from './nodes.ts';
import {
  askJudge,
  beginRollout,
  findFailure,
  keepTrying,
  nextNodes,
  recordRecall,
  removeSource,
  reportRecall,
  reportVersion,
  rollbackGraceMs,
} from './rollout-steps.ts';
import { setNodes } from './scaling.ts';
import { type OperationStep, warn } from './state.ts';
import {
  hungAfterMs,
  type StopFirstEffect,
  type StopFirstEvent,
  type StopFirstFacts,
  stepStopFirst,
  type WorkerPhase,
} from './stop-first.ts';
import { beginTrial, endTrial, explainFailedTrial } from './trials.ts';

// A rollout of the kind `stop-first` ends the only worker before it starts the next one. Its stages are in stop-first.ts.

/** Takes the steps that are due, if the rollout is of this kind. Call also when a worker has ended, before its node starts another. */
export function advanceStopFirst(step: OperationStep): void {
  for (let seen = null; !step.facts.isEnding;) {
    const { rollout } = step.desired.now;
    if (rollout?.kind !== 'stop-first' || rollout === seen) return;
    seen = rollout;
    applyEvent(step, rollout, { kind: 'tick', facts: collectFacts(step, rollout) });
  }
}

/** Rolls back a rollout of this kind to this version. Returns the old version's name, or null if there is no such rollout. */
export function recallStopFirst(step: OperationStep, name: string): string | null {
  const { rollout } = step.desired.now;
  if (rollout?.kind !== 'stop-first' || rollout.to !== name || rollout.isRollback) return null;
  applyEvent(step, rollout, { kind: 'recalled' });
  advanceStopFirst(step);
  return rollout.from;
}

/** Whether the files of one version may have replaced those of the other. */
export function mayShareFiles({ facts }: OperationStep, ...versions: [AppVersion, AppVersion]): boolean {
  const [one = '', other = ''] = versions.map((version) => dirname(facts.fileOf(version) ?? '') + sep);
  return one.startsWith(other) || other.startsWith(one);
}

function applyEvent(step: OperationStep, before: StopFirstRollout, event: StopFirstEvent): void {
  const { rollout, effects } = stepStopFirst(before, event, step.facts.epochMs);
  if (rollout !== before) step.desired.change({ rollout });
  for (const effect of effects) applyDecision(step, rollout, effect);
}

function applyDecision(step: OperationStep, rollout: StopFirstRollout, effect: StopFirstEffect): void {
  const { state, desired } = step;
  const [from, to] = [desired.versionNamed(rollout.from), desired.versionNamed(rollout.to)];
  switch (effect.kind) {
    case 'try': {
      const [node = nodeIdAt(1)] = nextNodes(step, 1);
      beginTrial(step, 'deploy', to, node);
      return;
    }
    case 'stop':
      stopSource(step, from, rollout.isRollback ? rollbackGraceMs(step) : step.options.drainMs);
      return;
    case 'start':
      startTarget(step, from, to);
      return;
    case 'served': {
      if (state.waitingSinceMs === null) return;
      const waitedMs = Math.round(step.nowMs - state.waitingSinceMs);
      state.waitingSinceMs = null;
      state.waitedMs = Math.max(state.waitedMs ?? 0, waitedMs);
      reportVersion(step, `${to.name} serves, and requests have waited up to ${formatDuration(waitedMs)} for it`);
      return;
    }
    case 'move': {
      const overMs = rollout.isRollback ? 0 : rollout.overMs;
      beginRollout(step, { kind: 'move', from: from.name, to: to.name, overMs, sinceMs: null, part: 0 });
      setNodes(step, { versions: desired.versionsWith({ ...to, nodes: nextNodes(step, from.nodes.length) }) });
      warn(step, `the cluster now has several nodes, so ${to.name} starts while ${from.name} serves`);
      return;
    }
    case 'back': {
      endTrial(step, 'deploy');
      state.crashes = 0;
      recordRecall(step, from, to, effect.why);
      reportRecall(step, from.name, effect.why, to.name);
      return;
    }
    case 'end':
      removeSource(step, rollout);
      return;
    default:
      unreachable(effect);
  }
}

/** The node of the version that the operator wants to run. */
const slotOf = ({ state, desired }: OperationStep, name: string): NodeSlot | undefined =>
  state.slots.find(({ id, version }) => version.name === name && desired.wants(id));

function phaseOf({ state }: OperationStep, slot: NodeSlot | undefined): WorkerPhase {
  if (slot?.worker == null) return 'down';
  if (slot.worker.leaving || slot.worker.hasClosedServer) return 'ending';
  return slot.worker.readyAt !== null && state.ring.includes(slot.id) ? 'serving' : 'starting';
}

function collectFacts(step: OperationStep, { from, to, isRollback }: StopFirstRollout): StopFirstFacts {
  const { state, desired } = step;
  const [source, target] = [slotOf(step, from), slotOf(step, to)];
  const others = state.slots.filter((slot) => slot !== source);
  const isWanted = others.some(({ id, givenUp }) => desired.wants(id) && !givenUp);
  if (isRollback) keepTrying(step, desired.versionNamed(to));
  return {
    source: phaseOf(step, source),
    target: phaseOf(step, target),
    others: isWanted ? 'wanted' : others.some(({ worker }) => worker !== null) ? 'ending' : 'none',
    hasJobs: step.facts.hasJobs,
    startFailure: target === undefined ? ownReason('its nodes are drained') : findStartFailure(target),
    failure: findFailure(step, desired.versionNamed(to)),
    // Asking may begin the check of the home page, so it has to wait until the rules need the answer.
    get verdict() {
      return askJudge(step, desired.versionNamed(to), 'end');
    },
    isBlocked: step.facts.isEveryNodeSuspect(),
    readyForMs: step.nowMs - (target?.worker?.readyAt ?? step.nowMs),
  };
}

/** All users wait for the first start of a new version, so it gets no second attempt. */
function findStartFailure(slot: NodeSlot): Reason | null {
  const hasFailedFirst = !slot.restarts.everReady && slot.worker === null && slot.reason !== null;
  return hasFailedFirst || failsToStart(slot) ? because(`${slot.id} does not start`, slot.reason) : null;
}

export function onTrialEnd(step: OperationStep, result: TrialResult): void {
  const { rollout } = step.desired.now;
  if (rollout?.kind !== 'stop-first') return;
  const { from, to } = rollout;
  if ('reached' in result) {
    step.state.trialReport = `${to} has run in a trial until it ${result.reached}`;
    reportVersion(step, step.state.trialReport);
  }
  const failure =
    'failure' in result ? explainFailedTrial(result.failure, 'it', from, 'deploy anyway with --no-trial') : null;
  applyEvent(step, rollout, { kind: 'trial-ended', failure });
  advanceStopFirst(step);
}

function stopSource(step: OperationStep, from: AppVersion, drainMs: number): void {
  const worker = slotOf(step, from.name)?.worker;
  if (worker == null) return;
  if (worker.readyAt === null) dismissWorker(step, worker, 0);
  // A worker that hangs would not notice a request to stop.
  else if (step.facts.isEveryNodeSuspect()) step.effects.push({ kind: 'kill-if-hung', worker, afterMs: hungAfterMs });
  else stopOnlyNode(step, worker, drainMs);
}

function startTarget(step: OperationStep, from: AppVersion, to: AppVersion): void {
  const { state, desired } = step;
  const [source, target] = [
    { ...from, nodes: [] },
    { ...to, share: 0, nodes: nextNodes(step, 1) },
  ];
  const others = desired.now.versions.filter((one) => one !== from && one !== to);
  state.waitingSinceMs ??= step.nowMs;
  setNodes(step, { versions: [target, source, ...others], isDeployed: true });
  step.state.pins = settlePins(step.state.pins, desired.now.versions, from.versionSlot);
  publishPlacement(step);
  step.effects.push({ kind: 'welcome' });
  reportVersion(step, `${from.name} has stopped, and ${to.name} starts on ${target.nodes.join(' ')}`);
}
