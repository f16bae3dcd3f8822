import type { NodeId } from '@limpet/core';
import type { AppVersion } from '../../base/desired-state.ts';
import { because, type Reason } from '../../base/events.ts';
import type { OperationStep, TrialOwner } from './state.ts';

// One trial runs at a time, for a deploy or for the restart of a worker. A reload and an upgrade are restarts.

/** Does nothing if the owner's trial runs already, and ends that of another. Returns whether a trial has begun. */
export function beginTrial(step: OperationStep, owner: TrialOwner, version: AppVersion, node: NodeId): boolean {
  if (step.state.trialOwner === owner) return false;
  endTrial(step, step.state.trialOwner);
  step.state.trialOwner = owner;
  step.effects.push({ kind: 'try', version, node });
  return true;
}

/** Ends the owner's trial, if it runs, without a result. */
export function endTrial({ state, effects }: OperationStep, owner: TrialOwner | null): void {
  if (owner === null || state.trialOwner !== owner) return;
  state.trialOwner = null;
  effects.push({ kind: 'end-trial' });
}

/** `subject` has failed, and `kept` serves on. `remedy`: how to go on without a trial. */
export function explainFailedTrial(failure: Reason, subject: string, kept: string, remedy: string): Reason {
  const { text, open } = because(`${subject} does not start in a trial`, failure);
  const rest = `. ${kept} was not stopped. If the problem only occurs in the trial (a startup check), ${remedy}`;
  return { text: text + rest, open: open + rest };
}
