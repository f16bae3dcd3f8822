import { type NodeId, unreachable } from '@limpet/core';
import type { AppVersion, MoveRollout } from '../../base/desired-state.ts';
import { ownReason, type Reason } from '../../base/events.ts';
import { hasFailedAll } from '../../base/version-verdict.ts';
import { isPlacementPublished, publishPlacement } from './members.ts';
import { decideRollout, isOneStep, isWatching } from './rollout.ts';
import {
  askJudge,
  assertNoRollout,
  beginRollout,
  changeShare,
  findFailure,
  promote,
  recordRecall,
  removeSource,
  reportRecall,
  stopSource,
} from './rollout-steps.ts';
import type { OperationStep } from './state.ts';

// A rollout of the kind `move`: sessions go to another version in steps, and all other users at the end. The old nodes stay while that
// version is watched. Its rollback is a move in the other direction.

const stepsRemedy =
  'While sessions move in steps, two versions serve at once. If the app cannot work that way, as when its pages call its own API, deploy with --over 0s, which also turns off error monitoring, so failed requests do not cause a rollback';

const readyRemedy =
  'Users switch as soon as the new nodes listen. If the app cannot serve by then, start Limpet with --ready-path <path>';

/** What may have made a sound version fail requests. One that has served none must not be deployed without a watch. */
function findRemedy({ facts, options }: OperationStep, version: AppVersion): string | undefined {
  if (facts.hasSessions()) return hasFailedAll(facts.requestsOf(version.name)) ? undefined : stepsRemedy;
  return options.readyPath === null && !options.waitReady ? readyRemedy : undefined;
}

export function advanceMove(step: OperationStep, rollout: MoveRollout): void {
  const { state, desired, facts, nowMs } = step;
  const from = desired.versionNamed(rollout.from);
  const to = desired.versionNamed(rollout.to);
  const failure = findFailure(step, to);
  const wanted = to.nodes.filter((node) => desired.wants(node));
  const isInRing = (node: NodeId): boolean => state.ring.includes(node);
  const isPublished = isPlacementPublished(step.state);
  const hasAllUsers = rollout.part === 1 && isPublished && (state.view?.slowStart?.shift ?? 1) === 1;
  if (hasAllUsers && state.watchedSinceMs === null) {
    state.watchedSinceMs = nowMs;
    // A socket at an old node would miss what its user's requests cause at the new one. Without a watch, the drains follow at once.
    for (const worker of state.workers)
      if (rollout.overMs > 0 && from.nodes.includes(worker.slot.id))
        step.effects.push({ kind: 'close-sockets', worker });
  }
  const hasErrors = facts.requestsOf(to.name).errors > 0;
  const next = decideRollout(rollout, from.nodes.length > 0, {
    nowMs: facts.epochMs,
    // A rollback needs only one node of the main version. A rollout needs all nodes of the new one.
    isTargetReady: to === desired.main ? wanted.some(isInRing) : wanted.every(isInRing),
    failure: failure?.text ?? null,
    verdictAt: (checkpoint) => askJudge(step, to, checkpoint),
    hasErrors,
    hasSessions: facts.hasSessions(),
    watchedMs: nowMs - (state.watchedSinceMs ?? nowMs),
    isSettled: state.settled && isPublished,
    stepMs: isPublished && state.view?.slowStart === undefined ? nowMs - state.placedAtMs : null,
    isSourceDown: !state.slots.some(({ version }) => version.name === from.name),
  });
  switch (next.kind) {
    case 'wait':
      return;
    case 'go':
      desired.change({ rollout: { ...rollout, part: next.part, sinceMs: rollout.sinceMs ?? facts.epochMs } });
      if (next.part === 1) promote(step, from, to);
      publishPlacement(step);
      return;
    case 'leave':
      stopSource(step, from);
      return;
    case 'end':
      removeSource(step, rollout);
      return;
    case 'back': {
      const why = failure ?? ownReason(next.why);
      rollBack(step, to, why, rollout.part > 0 && hasErrors ? findRemedy(step, to) : undefined);
      return;
    }
    default:
      unreachable(next);
  }
}

/** Rolls back a deploy that moves users to this version or watches it. Returns the old version's name, or null if there is no such deploy. */
export function recallMove(step: OperationStep, name: string): string | null {
  const { desired } = step;
  const { rollout } = desired.now;
  if (rollout?.to !== name || isOneStep(rollout)) return null;
  if (name === desired.main.name && !isWatching(desired.now)) return null;
  rollBack(step, desired.versionNamed(name), ownReason('as requested'));
  return rollout.from;
}

export function rollBack(step: OperationStep, version: AppVersion, why: Reason, remedy?: string): void {
  const { desired } = step;
  // The target of the running rollout can be recalled at any stage.
  const { rollout } = desired.now;
  if (rollout?.to !== version.name || isOneStep(rollout)) assertNoRollout(step);
  if (rollout !== null && version === desired.main) {
    const restored = desired.versionNamed(rollout.from);
    promote(step, version, restored);
    // Cancels `close-sockets`.
    step.effects.push({ kind: 'serve', nodes: restored.nodes });
  }
  changeShare(step, version, 0);
  recordRecall(step, version, desired.main, why, remedy);
  beginRollout(step, { kind: 'move', from: version.name, to: desired.main.name, overMs: 0, sinceMs: null, part: 0 });
  reportRecall(step, version.name, why);
}
