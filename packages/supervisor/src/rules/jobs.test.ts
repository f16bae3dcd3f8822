import { describe, expect, test } from 'vitest';
import { type DesiredState, initialDesiredState } from '../base/desired-state.ts';
import type { JobRecord } from '../base/job-record.ts';
import {
  applyLines,
  decideJob,
  findEndsEveryMs,
  findJobFailure,
  findJobVersion,
  type JobFacts,
  keepDrains,
  recordEnd,
} from './jobs.ts';

const hour = 3_600_000;
const nightly = '17 3 * * * report';

function jobOf(line: string, isRunning = false): JobRecord {
  const run = { line, code: 'old', pid: 7, startTime: null, startedAt: 0, isStopping: false };
  return { name: 'j1', line, isListed: true, passedMs: 0, shortLives: 0, lastEnd: null, run: isRunning ? run : null };
}

const decide = (job: JobRecord, some: Partial<JobFacts> = {}): string =>
  decideJob(job, {
    nowMs: hour,
    code: 'old',
    mayStart: true,
    isBusy: job.run !== null,
    dueAtMs: hour,
    isPausing: false,
    isWanted: false,
    ...some,
  }).kind;

describe('the version of the jobs', () => {
  const initial = initialDesiredState(2, null);
  const [v1] = initial.versions;
  const v2 = { ...v1, name: 'v2', versionSlot: 1 };
  const forth = { from: 'v1', to: 'v2', overMs: 30_000, sinceMs: 0, part: 1 };
  const back = { ...forth, from: 'v2', to: 'v1', overMs: 0, part: 0 };
  const single = { ...forth, kind: 'stop-first', isRollback: false } as const;

  test.each<[string, DesiredState['versions'], DesiredState['rollout'], string | undefined]>([
    ['beside a canary', [v1, v2], null, 'v1'],
    ['while users move', [v1, v2], { ...forth, kind: 'move', part: 0.5 }, 'v1'],
    ['while the new version is watched', [v2, v1], { ...forth, kind: 'move' }, 'v1'],
    ['once the old nodes stop', [v2, { ...v1, nodes: [] }], { ...forth, kind: 'move' }, 'v2'],
    ['in a rollback', [v1, v2], { ...back, kind: 'move' }, 'v1'],
    ['while --keep-old may still switch back', [v2, v1], { ...forth, kind: 'switch', keepMs: hour }, 'v1'],
    ['after a changeover', [v2, v1], { ...forth, kind: 'changeover', isRollback: false }, 'v2'],
    ['in the trial of one node', [v1, v2], { ...single, stage: 'trial' }, 'v1'],
    ['when that node is to stop', [v1, v2], { ...single, stage: 'stop' }, undefined],
    ['while its successor is watched', [v2, v1], { ...single, stage: 'watch' }, undefined],
  ])('is the last that has won: %s', (_, versions, rollout, expected) => {
    expect(findJobVersion({ ...initial, versions, rollout }, undefined)?.name).toBe(expected);
  });

  test('is none while a version that has failed is still the main one', () => {
    expect(findJobVersion({ ...initial, versions: [v2, v1], rollout: { ...back, kind: 'move' } }, 'v2')).toBeNull();
  });
});

describe('a job that runs all the time', () => {
  test('starts when its code has served and its pause is over, and never beside its own run', () => {
    const job = jobOf('work');
    expect([decide(job), decide(job, { mayStart: false }), decide(job, { isPausing: true })]).toEqual([
      'start',
      'wait',
      'wait',
    ]);
    expect(decide(jobOf('work', true))).toBe('wait');
  });

  test('is stopped once for other code, for a pause, and for a changed or removed line', () => {
    const job = jobOf('work', true);
    expect([decide(job, { code: 'new' }), decide(job, { code: null })]).toEqual(['stop', 'stop']);
    expect([decide({ ...job, line: 'other' }), decide({ ...job, isListed: false })]).toEqual(['stop', 'stop']);
    expect(decide({ ...job, run: job.run && { ...job.run, isStopping: true } }, { code: 'new' })).toBe('wait');
  });

  /** Lets the job run and end `count` times, and returns the pause after each end. */
  function live(job: JobRecord, count: number, livedMs: number, how: string): readonly number[] {
    return Array.from({ length: count }, () => {
      const { atMs } = runAgain(job);
      return recordEnd(job, { atMs: atMs + livedMs, how, hasFailed: how !== 'exit 0', wasAsked: false });
    });
  }

  function runAgain(job: JobRecord): { atMs: number } {
    const atMs = job.lastEnd?.atMs ?? 0;
    job.run = { line: job.line, code: 'old', pid: 7, startTime: null, startedAt: atMs, isStopping: false };
    return { atMs };
  }

  /** What the status says when its next run has lasted so long. */
  function describeAfter(job: JobRecord, ms: number): readonly unknown[] {
    const nowMs = runAgain(job).atMs + ms;
    return [findJobFailure(job, nowMs) !== null, findEndsEveryMs(job, nowMs)];
  }

  test('pauses longer after each early end, and counts as failing from the third until it has run for a minute', () => {
    const job = jobOf('work');
    expect([live(job, 2, 10, 'exit 0'), describeAfter(job, 0)]).toEqual([
      [0, 250],
      [false, null],
    ]);
    expect([live(job, 2, 10, 'exit 0'), describeAfter(job, 59_000)]).toEqual([
      [500, 1_000],
      [true, 10],
    ]);
    expect(describeAfter(job, 60_000)).toEqual([false, null]);
  });

  test('starts again at once if it exits with 0 after a second, which the status only mentions', () => {
    const job = jobOf('work');
    expect([live(job, 4, 1_000, 'exit 0'), describeAfter(job, 500)]).toEqual([
      [0, 0, 0, 0],
      [false, 1_000],
    ]);
    expect(job.lastEnd?.hasFailed).toBe(false);
  });

  test('is failing all the time if it crashes every 62 s, but not if it crashes every hour', () => {
    const [often, rarely] = [jobOf('work'), jobOf('work')];
    expect([live(often, 3, 62_000, 'exit 1'), live(rarely, 3, hour, 'exit 1')].flat()).toEqual([0, 0, 0, 0, 0, 0]);
    expect([61_000, 124_000].map((ms) => describeAfter(often, ms))).toEqual([
      [true, 62_000],
      [false, null],
    ]);
    expect(describeAfter(rarely, 0)).toEqual([false, hour]);
  });

  test('is stopped for a drain, and stays so', () => {
    expect([true, false].map((runs) => decide({ ...jobOf('work', runs), isDrained: true }))).toEqual(['stop', 'wait']);
  });
});

describe('a scheduled job', () => {
  test('runs when it is due, also after a pause, but not beside the run before', () => {
    const job = jobOf(nightly);
    expect([hour - 1, hour, 4 * hour].map((nowMs) => decide(job, { nowMs }))).toEqual(['wait', 'start', 'start']);
    expect([decide(job, { mayStart: false }), decide(jobOf(nightly, true))]).toEqual(['wait', 'skip']);
  });

  test('makes up for no run after a correction of the clock, and waits while a clock that was set back catches up', () => {
    const job = jobOf(nightly);
    expect([5 * hour, -48 * hour, -365 * 24 * hour].map((nowMs) => decide(job, { nowMs }))).toEqual([
      'skip',
      'wait',
      'skip',
    ]);
  });

  test('follows a clock that is set back if its hour is a star', () => {
    const back = { nowMs: -hour };
    const lines = ['*/5 * * * * a', 'a: 7 */2 * * * a', '@hourly a', '* 3 * * * a'];
    expect(lines.map((line) => decide(jobOf(line), back))).toEqual(['skip', 'skip', 'skip', 'wait']);
  });

  test('finishes its run with the old code, also when its line is removed', () => {
    const job = jobOf(nightly, true);
    expect([decide(job, { code: null, nowMs: 0 }), decide({ ...job, isListed: false })]).toEqual(['wait', 'wait']);
  });

  test('counts as failing until a run succeeds', () => {
    const job = jobOf(nightly, true);
    recordEnd(job, { atMs: 1, how: 'exit 3', hasFailed: true, wasAsked: false });
    expect(findJobFailure(job, 99 * hour)).toBe('the last run of j1 has failed (exit 3): see limpet logs j1');
    recordEnd(job, { atMs: 2, how: 'exit 0', hasFailed: false, wasAsked: false });
    expect(findJobFailure(job, 3)).toBeNull();
  });
});

describe('a changed list', () => {
  const change = (before: readonly string[], after: readonly string[]): readonly string[] =>
    applyLines(applyLines([], before, 0), after, hour).map(({ name, line }) => `${name} ${line}`);

  test('leaves each line its name, and gives a new line the first free one', () => {
    expect(change(['a', 'b', 'c'], ['c', 'b'])).toEqual(['j2 b', 'j3 c']);
    expect(change(['a', 'b'], [nightly, 'c', 'b', 'a'])).toEqual(['j1 a', 'j2 b', `j3 ${nightly}`, 'j4 c']);
  });

  test('puts an edited line in the place of the old one', () => {
    expect(change(['@daily a', '@daily b', 'w'], ['w -v', '@hourly b'])).toEqual(['j2 @hourly b', 'j3 w -v']);
  });

  test('knows a job by its name, whatever becomes of its line, and numbers only the others', () => {
    expect(change(['a: x', 'b: y', 'z'], ['w', 'b: @daily x', 'z'])).toEqual(['b b: @daily x', 'j1 z', 'j2 w']);
  });

  test.each([
    ['an edit without a name', ['@daily a', '@daily b'], ['@daily b -q'], ['j1']],
    ['a new name', ['@daily a', '@daily b'], ['@daily a', 'b: @daily b'], ['b']],
    ['no job that was there', ['a: @daily a', 'b: @daily b'], ['a: @daily a -q'], []],
    ['no new job if it has kept its name', ['a: @daily a', 'b: @daily b'], ['b: @daily b -q', 'c'], undefined],
  ])('has a run whose line has gone awaited by %s', (_, before, after, expected) => {
    const jobs = applyLines([], before, 0);
    const { run } = Object.assign(jobs[1] ?? {}, { run: jobOf(before[1] ?? '', true).run });
    applyLines(jobs, after, hour);
    expect(run?.awaitedBy).toEqual(expected);
  });

  test('leaves a drained job drained when it gets a name', () => {
    expect(applyLines([{ ...jobOf('work'), isDrained: true }], ['a: work', 'b: other'], 0)).toMatchObject([
      { name: 'a', isDrained: true },
      { name: 'b', isDrained: false },
    ]);
  });

  test.each([
    ['its name', 'mail: old', 'mail: moved'],
    ['its command', 'send', 'mail: send'],
  ])('drains a job that a later release brings back under %s, and only once', (_, line, back) => {
    const first = applyLines([], [line], 0).map((job) => ({ ...job, isDrained: true }));
    const second = applyLines(first, ['other: work'], 0);
    const absent = keepDrains(first, second, []);
    const third = applyLines(second, [back, 'other: work'], 0);
    expect(keepDrains(second, third, absent)).toEqual([]);
    expect(third.filter(({ isDrained }) => isDrained)).toMatchObject([{ line: back }]);
  });

  test('keeps a removed job while it runs', () => {
    expect(applyLines([jobOf('work', true)], [], 0)).toMatchObject([{ name: 'j1', isListed: false }]);
  });
});
