import { fullStepMsMin, nodeIdAt, shiftBuckets, stepMsMax } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { type AppVersion, freeNodes, initialDesiredState, type MoveRollout } from './desired-state.ts';
import {
  type ChangeoverFacts,
  decideChangeover,
  decideRollout,
  type MoveFacts,
  nextVersionSlot,
  placementRulesOf,
} from './rollout.ts';

const under = (part: number, sinceMs: number | null = 1_000): MoveRollout => ({
  kind: 'move',
  from: 'v1',
  to: 'v2',
  overMs: 20_000,
  sinceMs,
  part,
});
const fine: MoveFacts = {
  nowMs: 1_000,
  isTargetReady: true,
  failure: null,
  isSettled: true,
  isSourceDown: false,
  stepMs: 0,
  hasRoom: true,
  isCalm: true,
};
const version = (name: string, versionSlot: number): AppVersion => ({
  name,
  arm: versionSlot,
  program: null,
  nodes: freeNodes([], 1),
  share: 0,
  errorsMax: null,
});

describe('changeover', () => {
  const facts: ChangeoverFacts = { ...fine, servedMs: null, isSourceReady: true };
  const decide = (part: number, watchMs: number | null, some: Partial<ChangeoverFacts>): string =>
    decideChangeover({ ...under(part), kind: 'changeover', watchMs }, true, { ...facts, ...some }).kind;

  test('takes its step when the new worker is ready, and stops the old one when the new one has served long enough', () => {
    expect([decide(0, 100, { isTargetReady: false }), decide(0, 100, {})]).toEqual(['wait', 'go']);
    expect([null, 99, 100].map((servedMs) => decide(1, 100, { servedMs }))).toEqual(['wait', 'wait', 'leave']);
  });

  test('goes back only while the old worker can serve, and never from a rollback', () => {
    const failing = { failure: 'it crashes', servedMs: 1 };
    expect([decide(0, 100, failing), decide(1, 100, failing)]).toEqual(['back', 'back']);
    expect(decide(1, 100, { ...failing, isSourceReady: false })).toBe('leave');
    expect([decide(0, null, failing), decide(1, null, failing)]).toEqual(['go', 'leave']);
  });
});

describe('rollout', () => {
  test('moves the first twentieth when all nodes are ready, and the others on schedule', () => {
    expect(decideRollout(under(0, null), true, { ...fine, isTargetReady: false })).toEqual({ kind: 'wait' });
    expect(decideRollout(under(0, null), true, fine)).toEqual({ kind: 'go', part: 0.05 });
    expect(decideRollout(under(0.05), true, { ...fine, nowMs: 1_999 })).toEqual({ kind: 'wait' });
    expect(decideRollout(under(0.05), true, { ...fine, nowMs: 2_000 })).toEqual({ kind: 'go', part: 0.1 });
    expect(decideRollout(under(0.1), true, { ...fine, nowMs: 99_000 })).toEqual({ kind: 'go', part: 1 });
  });

  test('waits until the earlier moves are complete', () => {
    expect(decideRollout(under(0.5), true, { ...fine, nowMs: 99_000, isSettled: false })).toEqual({ kind: 'wait' });
    expect(decideRollout(under(1), true, { ...fine, isSettled: false })).toEqual({ kind: 'wait' });
  });

  test('moves the next group of a large cluster before the last one has settled, but does not stop the old nodes', () => {
    const unsettled = { ...fine, nowMs: 12_000, isSettled: false, stepMs: fullStepMsMin };
    expect(decideRollout(under(0.5), true, unsettled)).toEqual({ kind: 'go', part: 0.6 });
    expect(decideRollout(under(0.5), true, { ...unsettled, stepMs: null })).toEqual({ kind: 'wait' });
    expect(decideRollout(under(1), true, unsettled)).toEqual({ kind: 'wait' });
  });

  test('stands still while requests wait on a full machine, and then does not make up for the lost time', () => {
    const late = { ...fine, nowMs: 99_000, hasRoom: false, stepMs: stepMsMax - 1 };
    expect(decideRollout(under(0.5), true, { ...late, isCalm: false })).toEqual({ kind: 'wait' });
    expect(decideRollout(under(0.5), true, late)).toEqual({ kind: 'go', part: 0.6 });
    expect(decideRollout(under(0.5), true, { ...late, isCalm: false, stepMs: stepMsMax }).kind).toBe('go');
  });

  test('moves all users at once without a duration', () => {
    expect(decideRollout({ ...under(0, null), overMs: 0 }, true, fine)).toEqual({ kind: 'go', part: 1 });
  });

  test('stops the old nodes when all have moved, and ends when they are down', () => {
    expect(decideRollout(under(1), true, fine)).toEqual({ kind: 'leave' });
    expect(decideRollout(under(1), false, fine)).toEqual({ kind: 'wait' });
    expect(decideRollout(under(1), false, { ...fine, isSourceDown: true })).toEqual({ kind: 'end' });
  });

  test('rolls back an unhealthy version, unless the old nodes are stopping', () => {
    const unfit = { ...fine, isTargetReady: false, isSettled: false, failure: 'n3 does not start' };
    expect(decideRollout(under(0.5), true, unfit)).toEqual({ kind: 'back', why: 'n3 does not start' });
    expect(decideRollout(under(1), false, unfit)).toEqual({ kind: 'wait' });
  });
});

test('turns the progress of a rollout into placement rules', () => {
  const [main] = initialDesiredState(2, null).versions;
  const desiredState = {
    ...initialDesiredState(2, null),
    versions: [main, version('v2', 5)] as const,
    weights: { n1: 2 },
  };
  expect(placementRulesOf(desiredState, [])).toEqual({ main: 0, shift: null, weights: { n1: 2 }, exceptions: [] });
  expect(placementRulesOf({ ...desiredState, rollout: under(0.25) }, []).shift).toEqual({
    from: 0,
    to: 5,
    below: shiftBuckets / 4,
  });
});

test('assigns version numbers in turn, and skips those in use', () => {
  expect(nextVersionSlot([version('v1', 0)], 0, 4)).toBe(1);
  expect(nextVersionSlot([version('v1', 0), version('v2', 1)], 3, 4)).toBe(2);
  expect(() => nextVersionSlot([version('v1', 0), version('v2', 1)], 0, 2)).toThrow('more versions than version slots');
});

test('picks the lowest free node names', () => {
  expect(freeNodes([nodeIdAt(1), nodeIdAt(3)], 2)).toEqual(['n2', 'n4']);
});
