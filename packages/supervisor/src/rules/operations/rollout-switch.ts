import { LimpetError } from '@limpet/core';
import type { AppVersion, DesiredState, SwitchRollout } from '../../base/desired-state.ts';
import { badCommand, ownReason, type Reason } from '../../base/events.ts';
import { decideKept, decideSwitch, type KeptFacts, keepMain, keptOf, settlePins } from './kept-versions.ts';
import { isPlacementPublished } from './members.ts';
import type { NodeSlot } from './nodes.ts';
import { watchTimeOf } from './rollout.ts';
import { recallChangeover } from './rollout-changeover.ts';
import { recallMove, rollBack } from './rollout-move.ts';
import {
  askJudge,
  assertNoRollout,
  beginStandby,
  completeRollout,
  endRollout,
  findFailure,
  nextNodes,
  publishVersions,
  recordRecall,
  removeVersion,
  reportRecall,
  reportVersion,
  rollbackGraceMs,
} from './rollout-steps.ts';
import { recallStopFirst } from './rollout-stop-first.ts';
import { setNodes } from './scaling.ts';
import type { OperationStep } from './state.ts';

// A rollout of the kind `switch` (`--keep-old`) moves nobody: it switches the main version, and `advanceKept` ends the old one later.

/** A rollout that keeps the old version: switches when the new nodes are ready, and then watches them for `overMs`. */
export function advanceSwitch(step: OperationStep, rollout: SwitchRollout): void {
  const { state, desired } = step;
  if (state.standby !== null) return;
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(step, to);
  if (failure !== null) {
    if (to === desired.main) restoreKept(step, failure);
    else rollBack(step, to, failure);
    return;
  }
  const nowMs = step.facts.epochMs;
  const isInRing = to.nodes.every((node) => !desired.wants(node) || state.ring.includes(node));
  // After the switch, page loads change the view all the time.
  const isPlaced = rollout.sinceMs === null ? state.settled : state.view?.homing?.main === to.versionSlot;
  const hasErrors = step.facts.requestsOf(to.name).errors > 0;
  const overMs = Math.max(rollout.overMs, watchTimeOf(rollout.overMs, hasErrors));
  const next = decideSwitch({ ...rollout, overMs }, { nowMs, isReady: isInRing && isPlaced });
  if (next === 'end') {
    const verdict = askJudge(step, to, overMs > 0 ? 'end' : 'last-step');
    if (verdict.kind === 'fail') restoreKept(step, verdict.why);
    else if (verdict.kind === 'pass') completeRollout(step, rollout);
  }
  if (next !== 'switch') return;
  const versions = keepMain(desired.now.versions, to, nowMs + Math.max(rollout.keepMs, rollout.overMs));
  desired.change({ versions, rollout: { ...rollout, sinceMs: nowMs, part: 1 }, isDeployed: true });
  publishVersions(step);
  reportVersion(step, `${to.name} serves each page load from now on, and ${rollout.from} is kept for open pages`);
}

export function advanceKept(step: OperationStep, version: AppVersion): void {
  const { state, desired } = step;
  const next = decideKept(version, {
    nowMs: step.facts.epochMs,
    nodes: state.slots
      .filter((slot) => slot.version.name === version.name)
      .map((slot) => ({ id: slot.id, state: stateOf(step, slot) })),
    pins: state.pins.length,
    isSettled: state.settled && isPlacementPublished(step.state),
    mayReturn: desired.now.rollout?.from === version.name,
    isOldest: version === keptOf(desired.now.versions).at(-1),
  });
  // While the operator has drained the main version's nodes, the kept ones may be all that serve.
  if (next.kind !== 'remove' && !hasWantedNode(step, desired.main)) return;
  if (next.kind === 'end') endKept(step, version, next.why);
  else if (next.kind === 'retire') {
    const nodes = version.nodes.filter((node) => node !== next.node);
    setNodes(step, { versions: desired.versionsWith({ ...version, nodes }) });
  } else if (next.kind === 'remove') {
    removeVersion(step, version.name);
    reportVersion(step, `${version.name} is removed, and ${desired.main.name} serves its users`);
  }
}

const hasWantedNode = ({ desired }: OperationStep, { nodes }: AppVersion): boolean =>
  nodes.some((node) => desired.wants(node));

function stateOf({ facts }: OperationStep, { givenUp, worker }: NodeSlot): KeptFacts['nodes'][number]['state'] {
  if (worker === null || worker.readyAt === null) return givenUp ? 'given-up' : 'down';
  return facts.isIdle(worker) ? 'idle' : 'busy';
}

/** The main version gets all remaining users at once, and the nodes are drained. */
export function endKept(step: OperationStep, version: AppVersion, why: string): void {
  const { desired } = step;
  if (!desired.now.versions.some((other) => other.name !== version.name && hasWantedNode(step, other)))
    throw new LimpetError('LIMPET_LAST_NODE', { node: version.nodes[0] ?? '' });
  // Nothing is left to roll back to.
  if (desired.now.rollout?.from === version.name) endRollout(step);
  stopKept(step, desired.versionsWith({ ...version, nodes: [] }), version.versionSlot);
  reportVersion(step, `${version.name} ends, because ${why}: its users go to ${desired.main.name}`);
}

function stopKept(step: OperationStep, versions: DesiredState['versions'], endedVersionSlot: number): void {
  step.desired.change({ versions });
  step.state.pins = settlePins(step.state.pins, versions, endedVersionSlot);
  // The placement comes first, or each drain would move sessions to the version's next node.
  publishVersions(step);
  setNodes(step, { versions });
}

/** Takes back the deploy that is under way, or else makes the newest kept version the main one again. Returns the old version's name. */
export function rollBackDeploy(step: OperationStep): string {
  const { rollout } = step.desired.now;
  const restored = rollout && recallDeploy(step, rollout.to);
  if (restored !== null) return restored;
  assertNoRollout(step);
  return restoreKept(step, ownReason('as requested'));
}

/** Takes back the deploy of this version, of whatever kind. Returns the old version's name, or null if no such deploy can be taken back. */
export function recallDeploy(step: OperationStep, name: string): string | null {
  const { main, now } = step.desired;
  if (now.rollout?.kind === 'switch' && now.rollout.to === name && name === main.name)
    return restoreKept(step, ownReason('as requested'));
  return recallStopFirst(step, name) ?? recallChangeover(step, name) ?? recallMove(step, name);
}

/** Returns the name of the version that is restored. A single node first ends its requests and closes its sockets. */
function restoreKept(step: OperationStep, why: Reason): string {
  const { desired } = step;
  const { main } = desired;
  const [newest] = keptOf(desired.now.versions);
  if (newest === undefined)
    throw badCommand(
      'no old version is kept: deploy its file again. A deploy with --keep-old can be rolled back at once',
    );
  if (main.nodes.length > 1) switchBack(step, newest.name, why);
  else beginStandby(step, main, rollbackGraceMs(step), { kind: 'switch-back', version: newest.name, why });
  return newest.name;
}

/** False if the kept version has ended while the main one finished its requests. */
export function switchBack(step: OperationStep, name: string, why: Reason): boolean {
  const { desired } = step;
  const newest = keptOf(desired.now.versions).find((one) => one.name === name);
  if (newest === undefined) return false;
  const [broken, ...others] = desired.now.versions;
  const { kept: _, ...restored } = newest;
  const missing = Math.max(hasWantedNode(step, newest) ? 0 : 1, broken.nodes.length - newest.nodes.length);
  const nodes = [...newest.nodes, ...nextNodes(step, missing)];
  const ending = { ...broken, nodes: [], kept: { untilMs: step.facts.epochMs, versionSlots: [] } };
  endRollout(step);
  recordRecall(step, broken, newest, why);
  stopKept(step, [{ ...restored, nodes }, ending, ...others.filter((one) => one !== newest)], broken.versionSlot);
  reportRecall(step, broken.name, why);
  return true;
}
