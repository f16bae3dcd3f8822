import type { JudgedStatus } from '@limpet/core';
import { expect } from 'vitest';
import { initialDesiredState } from '../src/base/desired-state.ts';
import { ownReason } from '../src/base/events.ts';
import type {
  OperationEffect,
  OperationEvent,
  OperationFacts,
  OperationSettings,
} from '../src/rules/operations/events.ts';
import { OperationMachine } from '../src/rules/operations/machine.ts';
import { describeOperations, describeOutlook } from '../src/rules/operations/progress.ts';

export const times = { readyTimeoutMs: 6_000, ownEndMs: 2_000, drainMs: 3_000, deadlineMs: 10_000 };
const options = {
  ...times,
  startTogether: false,
  watch: false,
  waitReady: false,
  readyPath: null,
  appPort: null,
  hasReadyTimeout: true,
};
/** With a repository, a single node may have a canary. */
export const settings = {
  options,
  copies: 2,
  keyId: 1,
  hasSessionLog: true,
  hasRepository: true,
  concurrentStartsMax: 2,
};
export const facts: OperationFacts = {
  epochMs: 0,
  isEnding: false,
  isEveryNodeSuspect: () => false,
  lastIncarnationOf: () => 0,
  isIdle: () => false,
  firstResponsesOf: () => 'serving',
  fileOf: ({ name }) => `${name}/app.js`,
  hasSessions: () => true,
  hasJobs: false,
  requestsOf: () => ({ requests: 0, clientErrors: 0, errors: 0 }),
  judge: { verdictOf: () => ({ kind: 'pass' }) },
};
export const version = { name: null, program: { file: 'app.js', nodeArgs: [] }, nodes: 1, errorsMax: null };

export const launched = (effects: readonly OperationEffect[]): readonly string[] =>
  effects.flatMap((effect) => (effect.kind === 'launch' ? effect.worker.slot.id : []));

/** A settled cluster of so many nodes. */
export function start(nodes: number, changes: Partial<OperationSettings> = {}) {
  const machine = new OperationMachine({ ...settings, ...changes }, initialDesiredState(nodes, null));
  const { state } = machine;
  const step = (event: OperationEvent) => machine.step(event, 0, facts);
  const ready = (node: string) => step({ kind: 'ready', worker: state.slotOf(node).worker ?? expect.unreachable() });
  /** The members report that they are done, and time passes, until no further view comes. */
  function settle(): void {
    for (let round = 0; round < 5; round += 1) {
      const { view } = state;
      for (const { id: node, incarnation } of Object.values(view?.members ?? {}))
        if (view !== null) step({ kind: 'done', node, incarnation, view });
      step({ kind: 'tick' });
    }
  }
  const status = (): JudgedStatus => ({
    ...describeOperations(state, 'text'),
    versions: state.desired.now.versions,
    nodes: state.slots.map((slot) => ({ ...describeOutlook(state, slot), pid: null, reason: null })),
  });
  step({ kind: 'begin', term: 1, inherited: null });
  for (const node of launched(step({ kind: 'start' }))) ready(node);
  settle();
  /** The node's worker ends before it is ready, until the node is given up. */
  function failToStart(node: string): void {
    const slot = state.slotOf(node);
    for (let nowMs = 0; slot.worker !== null; nowMs += 5_000) {
      const ending = { why: ownReason('Error: locked'), isKilled: false, downMs: 0 };
      machine.step({ kind: 'ended', worker: slot.worker, ...ending }, nowMs, facts);
      machine.step({ kind: 'due' }, nowMs + 5_000, facts);
    }
  }
  /** The node's worker runs the app, and is not ready in time. Returns what is done to it then. */
  function hang(node: string): readonly OperationEffect[] {
    const worker = state.slotOf(node).worker ?? expect.unreachable();
    step({ kind: 'connected', worker });
    const check = { atMs: 0, spentMs: times.readyTimeoutMs };
    return step({ kind: 'inspected', worker, check, isLauncher: false }).filter(({ kind }) => kind !== 'emit');
  }
  /** The node's worker ends as it was told to. */
  function end(node: string): readonly OperationEffect[] {
    const worker = state.slotOf(node).worker ?? expect.unreachable();
    step({ kind: 'exited', worker, death: null });
    return step({ kind: 'ended', worker, why: ownReason('it has ended'), isKilled: false, downMs: 0 });
  }
  return { machine, state, step, ready, settle, status, failToStart, hang, end };
}
