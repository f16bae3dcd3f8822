import { verdicts } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { facts, launched, settings, start, times, version } from '../../../testing/operations.ts';
import { ownReason } from '../../base/events.ts';
import type { OperationEffect, OperationEvent } from './events.ts';

const restart = { kind: 'restart', node: null, drainMs: null, folder: undefined, needsTrial: true } as const;
const passed: OperationEvent = { kind: 'trial-ended', result: { reached: 'listened' } };
const failed: OperationEvent = { kind: 'trial-ended', result: { failure: ownReason('SyntaxError') } };

const kindsOf = (effects: readonly OperationEffect[]): readonly string[] =>
  effects.flatMap(({ kind }) =>
    ['try', 'end-trial', 'reserve-term', 'kill-if-hung', 'signal', 'stop'].includes(kind) ? kind : [],
  );

const warningsOf = (effects: readonly OperationEffect[]): readonly string[] =>
  effects.flatMap((effect) => (effect.kind === 'emit' && effect.event.kind === 'warning' ? effect.event.message : []));

describe('a restart of the only node', () => {
  test('ends the worker only when the trial has passed', () => {
    const { step } = start(1);
    expect([restart, { kind: 'tick' } as const, passed].map((event) => kindsOf(step(event)))).toEqual([
      ['try'],
      [],
      ['reserve-term'],
    ]);
  });

  test('fails and leaves the worker alone if the trial fails', () => {
    const { step, status } = start(1);
    step(restart);
    expect(kindsOf([...step(failed), ...step({ kind: 'tick' })])).toEqual([]);
    expect(verdicts.restart(null).failure(status())).toMatch(/does not start in a trial: SyntaxError.*--no-trial/);
  });

  test('begins its trial again if the operator restarts again meanwhile', () => {
    const { step } = start(1);
    step(restart);
    expect(kindsOf(step(restart))).toEqual(['end-trial', 'try']);
  });

  test('gives way to the trial of a deploy', () => {
    const { machine, state, step } = start(1);
    step(restart);
    const deploy = { kind: 'deploy', version, times: { overMs: 1_000, isOverDefault: true, keepMs: 0 } } as const;
    expect(kindsOf(machine.step(deploy, 0, { ...facts, fileOf: () => 'app.js' }))).toEqual(['end-trial', 'try']);
    step(failed);
    expect(state.lastRecall?.why.text).toContain('does not start in a trial');
  });

  test('has no trial if the operator says so, and neither has one of several nodes', () => {
    expect(kindsOf(start(1).step({ ...restart, needsTrial: false }))).toEqual(['reserve-term']);
    expect(kindsOf(start(2).step(restart))).toEqual([]);
  });

  test('kills a worker that --watch has told to end when it has been blocked for the kill timeout', () => {
    const { machine, state, step } = start(1);
    const worker = state.slotOf('n1').worker ?? expect.unreachable();
    step({ ...restart, needsTrial: false, drainMs: 100 });
    step({ kind: 'term-reserved', worker, drainMs: 100, term: 2 });
    const effects = machine.step({ kind: 'tick' }, times.ownEndMs, facts);
    expect(effects).toContainEqual({ kind: 'kill-if-hung', worker, afterMs: times.ownEndMs });
  });

  test.each([1, 2])(
    'gives a busy worker of %i the kill timeout, counted from the change that --watch has seen',
    (nodes) => {
      const { machine } = start(nodes);
      const busy = { ...facts, isEveryNodeSuspect: () => true };
      const killsAt = (nowMs: number) => kindsOf(machine.step({ kind: 'tick' }, nowMs, busy)).length;
      expect(kindsOf(machine.step({ ...restart, needsTrial: false, drainMs: 100 }, 60_000, busy))).toEqual([]);
      expect([times.ownEndMs - 1, times.ownEndMs].map((ms) => killsAt(60_000 + ms))).toEqual([0, nodes]);
    },
  );

  test('gives a busy worker the drain time, counted from the restart', () => {
    const { machine } = start(1);
    const busy = { ...facts, isEveryNodeSuspect: () => true };
    const tickAt = (nowMs: number) => kindsOf(machine.step({ kind: 'tick' }, nowMs, busy));
    expect(kindsOf(machine.step(restart, 60_000, busy))).toEqual([]);
    expect([times.drainMs - 1, times.drainMs].map((ms) => tickAt(60_000 + ms))).toEqual([[], ['kill-if-hung']]);
  });
});

describe('a worker that is not ready in time, without --ready-timeout', () => {
  const unlimited = { options: { ...settings.options, hasReadyTimeout: false } };

  /** Lets the node's worker run the app until the ready timeout is over, and returns what follows. */
  function overrun({ state, step }: ReturnType<typeof start>, node: string, readyPathStatus: number | null = null) {
    const worker = state.slotOf(node).worker ?? expect.unreachable();
    step({ kind: 'connected', worker });
    worker.readyPathStatus = readyPathStatus;
    return step({ kind: 'inspected', worker, check: { atMs: 0, spentMs: times.readyTimeoutMs }, isLauncher: false });
  }

  function deploy(): ReturnType<typeof start> {
    const cluster = start(2, unlimited);
    const deployTimes = { overMs: 1_000, isOverDefault: true, keepMs: 0 };
    expect(launched(cluster.step({ kind: 'deploy', version, times: deployTimes }))).toEqual(['n3']);
    return cluster;
  }

  test('is waited for if it is the first of its version, and the warning says once how to end that', () => {
    const cluster = deploy();
    const [first, second] = [overrun(cluster, 'n3'), overrun(cluster, 'n3', 503)];
    expect(kindsOf([...first, ...second])).toEqual([]);
    expect([warningsOf(first), warningsOf(second)]).toEqual([
      [expect.stringMatching(/migrating.*limpet rollback/)],
      [],
    ]);
  });

  test('gets its signal at a restart of its node, and not at one of all nodes, which a reload may cause', () => {
    const cluster = deploy();
    overrun(cluster, 'n3');
    expect(kindsOf(cluster.step(restart))).toEqual([]);
    expect(kindsOf(cluster.step({ ...restart, node: 'n3' }))).toEqual(['stop']);
  });

  test('is ended if --ready-path shows another fault', () => {
    expect(kindsOf(overrun(deploy(), 'n3', 500))).toEqual(['signal']);
  });

  test('is ended if its code already serves on another node', () => {
    const cluster = start(1, unlimited);
    cluster.step({ kind: 'scale', count: 2 });
    expect(kindsOf(overrun(cluster, 'n2'))).toEqual(['signal']);
  });
});

describe('a canary', () => {
  const canary = { kind: 'canary', version, share: 5 } as const;

  test('is refused beside the only node, with the flag that allows it', () => {
    const effects = start(1, { hasRepository: false }).step(canary);
    expect(effects).toEqual([
      { kind: 'refused', error: expect.objectContaining({ message: expect.stringContaining('--nodes 2') }) },
    ]);
  });

  test('starts beside the only node of an external store, and beside two nodes of which one is drained', () => {
    expect(launched(start(1, { hasRepository: true }).step(canary))).toEqual(['n2']);
    const { step } = start(2, { hasRepository: false });
    step({ kind: 'drain', node: 'n2' });
    expect(launched(step(canary))).toEqual(['n3']);
  });
});
