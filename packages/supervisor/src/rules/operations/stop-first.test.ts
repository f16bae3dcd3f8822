import { describe, expect, test } from 'vitest';
import type { StopFirstRollout } from '../../base/desired-state.ts';
import { ownReason } from '../../base/events.ts';
import { type StopFirstEvent, type StopFirstFacts, stepStopFirst } from './stop-first.ts';

type Stage = StopFirstRollout['stage'];

const at = (stage: Stage, isRollback = false): StopFirstRollout => ({
  kind: 'stop-first',
  from: 'v1',
  to: 'v2',
  overMs: 10_000,
  sinceMs: stage === 'watch' ? 0 : null,
  part: stage === 'start' || stage === 'watch' ? 1 : 0,
  stage,
  isRollback,
});
const why = ownReason('it is broken');
const calm: StopFirstFacts = {
  source: 'down',
  target: 'down',
  others: 'none',
  hasJobs: false,
  startFailure: null,
  failure: null,
  verdict: { kind: 'pass' },
  isBlocked: false,
  readyForMs: 99_000,
};
const tick = (some: Partial<StopFirstFacts> = {}): StopFirstEvent => ({ kind: 'tick', facts: { ...calm, ...some } });

/** The next stage with its target, and the effects. */
function told(before: StopFirstRollout, event: StopFirstEvent, nowMs = 0): string {
  const { rollout, effects } = stepStopFirst(before, event, nowMs);
  return `${rollout.stage} ${rollout.to}: ${effects.map(({ kind }) => kind).join(' ')}`.trim();
}

describe('a stop-first rollout', () => {
  test('leaves the old worker alone until the trial has passed', () => {
    expect(told(at('trial'), tick({ source: 'serving' }))).toBe('trial v2: try');
    expect(told(at('trial'), { kind: 'trial-ended', failure: null })).toBe('stop v2:');
    expect(told(at('trial'), { kind: 'trial-ended', failure: why })).toBe('start v1: back');
    expect(told(at('start', true), { kind: 'trial-ended', failure: why })).toBe('start v2:');
  });

  test.each([false, true])('starts the target only when no other process runs (rollback: %s)', (isRollback) => {
    const starts = (['down', 'starting', 'serving', 'ending'] as const).flatMap((source) =>
      (['none', 'ending', 'wanted'] as const)
        .filter((others) => told(at('stop', isRollback), tick({ source, others })).endsWith(' start'))
        .map((others) => [source, others]),
    );
    expect(starts).toEqual([['down', 'none']]);
  });

  test('stops a worker that serves, but one that starts only for a rollback', () => {
    expect(told(at('stop'), tick({ source: 'serving' }))).toBe('stop v2: stop');
    expect(told(at('stop'), tick({ source: 'starting' }))).toBe('stop v2:');
    expect(told(at('stop', true), tick({ source: 'starting' }))).toBe('stop v2: stop');
  });

  test('moves the users if the operator has added nodes meanwhile', () => {
    expect(told(at('stop'), tick({ source: 'serving', others: 'wanted' }))).toBe('stop v2: move');
  });

  test('ends when one worker of the target has served for the whole time', () => {
    const serving = { target: 'serving' } as const;
    expect(told(at('start'), tick({ target: 'starting' }))).toBe('start v2:');
    expect(told(at('start'), tick(serving))).toBe('watch v2: served');
    expect([9_999, 10_000].map((nowMs) => told(at('watch'), tick(serving), nowMs))).toEqual([
      'watch v2:',
      'watch v2: end',
    ]);
    expect(told(at('watch'), tick({ ...serving, readyForMs: 9_999 }), 20_000)).toBe('watch v2:');
    expect(told(at('watch'), tick({ ...serving, verdict: { kind: 'wait' } }), 20_000)).toBe('watch v2:');
  });

  test('turns round, and stops the target first, if that does not start, is unhealthy or has failed every request', () => {
    expect(told(at('start'), tick({ startFailure: why }))).toBe('stop v1: back');
    expect(told(at('watch'), tick({ target: 'serving', failure: why }))).toBe('stop v1: back');
    const doubtful = tick({ target: 'serving', verdict: { kind: 'fail', why } });
    expect([9_999, 10_000].map((nowMs) => told(at('watch'), doubtful, nowMs))).toEqual(['watch v2:', 'stop v1: back']);
  });

  test('does not confirm a blocked worker, and turns round if it stays blocked', () => {
    const blocked = tick({ target: 'serving', isBlocked: true });
    const steps = [10_000, 39_999, 40_000].map((nowMs) => told(at('watch'), blocked, nowMs));
    expect(steps).toEqual(['watch v2:', 'watch v2:', 'stop v1: back']);
  });

  test('is recalled at every stage, but only once', () => {
    const stages: readonly Stage[] = ['trial', 'stop', 'start', 'watch'];
    expect(stages.map((stage) => told(at(stage), { kind: 'recalled' }))).toEqual([
      'start v1: back',
      'start v1: back',
      'stop v1: back',
      'stop v1: back',
    ]);
    expect(told(at('stop', true), { kind: 'recalled' })).toBe('stop v2:');
  });

  test('ends a rollback as soon as its target serves, or does not start', () => {
    expect(told(at('start', true), tick({ target: 'starting', failure: why }))).toBe('start v2:');
    expect(told(at('start', true), tick({ target: 'serving', failure: why }))).toBe('start v2: served end');
    expect(told(at('start', true), tick({ startFailure: why }))).toBe('start v2: end');
  });
});

test('neither stops the old worker nor starts the new one while a job runs the old code', () => {
  for (const source of ['serving', 'down'] as const)
    expect(stepStopFirst(at('stop'), tick({ source, hasJobs: true }), 0)).toEqual({ rollout: at('stop'), effects: [] });
});
