import { describe, expect, test } from 'vitest';
import { chooseJobs, describeJobs } from './choose-jobs.ts';

const [worker, report] = ['node worker.js', 'report: 17 3 * * * node report.js'];

function choose(former: readonly string[], given: readonly string[], dropped: readonly string[] = []): string[] {
  return chooseJobs(new Map(Object.entries({ '--job': given, '--drop-job': dropped })), former);
}

describe('--job at an install', () => {
  test.each([
    ['is the first job, also without a name', [], [worker], [worker]],
    ['adds a job with a name', [worker], [report], [worker, report]],
    ['replaces the job of its name in its place', [report, worker], ['report: @daily r'], ['report: @daily r', worker]],
    ['gives a name to the job of its line', [worker, report], [`w: ${worker}`], [`w: ${worker}`, report]],
    ['leaves a job its name', [worker, report], ['17  3 * * * node report.js '], [worker, report]],
    ['adds a second name for a command', [`a: ${worker}`], [`b: ${worker}`], [`a: ${worker}`, `b: ${worker}`]],
    ['adds a line without a name if all others are given too', [worker], [worker, 'mail'], [worker, 'mail']],
    [
      'leaves a name that is given twice to the check of the options',
      [report],
      ['a: x', 'a: y'],
      [report, 'a: x', 'a: y'],
    ],
  ])('%s', (_, former, given, expected) => {
    expect(choose(former, given)).toEqual(expected);
  });

  test('refuses a new line without a name beside other jobs, and an empty one', () => {
    expect(() => choose([worker], [`${worker} --fast`])).toThrow(/may be a new job or an edit.*'j1: node worker.js'/);
    expect(() => choose([worker], [' '])).toThrow('--drop-job');
  });
});

describe('--drop-job', () => {
  test.each([
    ['report', [worker]],
    [report, [worker]],
    ['17 3 * * * node report.js', [worker]],
    [worker, [report]],
    ['j1', [report]],
    [`j1: ${worker}`, [report]],
  ])('takes %s', (text, expected) => {
    expect(choose([report, worker], [], [text])).toEqual(expected);
  });

  test('makes room for the edit of a job without a name', () => {
    expect(choose([worker], ['node other.js'], [worker])).toEqual(['node other.js']);
  });

  test('refuses what fits no job, or several', () => {
    expect(() => choose([report], [], ['node report.js'])).toThrow(
      `is not a job of the service, which has '${report}'`,
    );
    expect(() => choose([`a: ${worker}`, `b: ${worker}`], [], [worker])).toThrow('matches several jobs');
    expect(() => choose([], [], ['report'])).toThrow('configuration file');
  });
});

test('an install lists the jobs, and each former line that is gone', () => {
  expect(describeJobs([`w: ${worker}`, 'mail'], [worker, report])).toEqual([
    `  job    w: ${worker}`,
    '  job    j1: mail',
    `  this has removed the job ${report}`,
  ]);
});
