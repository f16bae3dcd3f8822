import { afterEach, describe, expect, test, vi } from 'vitest';
import { findNextRun, parseJobLine } from './job-lines.ts';
import { findUnusedFlags, resolveOptions } from './resolve-options.ts';

afterEach(() => void vi.unstubAllEnvs());

const resolve = (...lines: readonly string[]) =>
  resolveOptions({ flags: new Map([['--job', lines]]), environment: {}, file: null, folder: '/srv' });

describe('a line of --job', () => {
  test.each([
    ['node worker.js --queues mail,sms', null, 'node worker.js --queues mail,sms'],
    ['7z a all.7z *', null, '7z a all.7z *'],
    ['17  3\t* * mon-fri   node a.js  "x  y"', '17 3 * * mon-fri', 'node a.js  "x  y"'],
    ['0,30 */2 1,15 * * date +%F', '0,30 */2 1,15 * *', 'date +%F'],
    ['* * * * * monitor', '* * * * *', 'monitor'],
    ['@daily 2to3 .', '@daily', '2to3 .'],
  ])('%j stays whole, and has the schedule %s', (line, schedule, command) => {
    expect(resolve(line, 'other')).toMatchObject({ problems: [], settings: { job: [line, 'other'] } });
    expect(parseJobLine(line)).toEqual({ name: null, schedule, command });
    expect(parseJobLine(`mail-2_b: ${line}`)).toEqual({ name: 'mail-2_b', schedule, command });
  });

  test.each([
    'QUEUE=mail node worker.js',
    'A=1; work',
    'A=$(date +%s) work',
    '@daily TZ=UTC report # at night',
    'node -e "a()\nb()"',
    'work \\\n  --fast',
    'cd a &&\n  work |\n  tee log',
    'rake jobs:work',
    'webhooks: work',
  ])('%j is accepted', (line) => {
    expect(resolve(line).problems).toEqual([]);
  });

  test('loses the backslash before a percent sign only if it has a schedule, as in cron', () => {
    const commands = ['@daily ', ''].map((schedule) => parseJobLine(`${schedule}date '+\\%Y\\%m'`).command);
    expect(commands).toEqual(["date '+%Y%m'", "date '+\\%Y\\%m'"]);
  });

  test.each([
    ['61 3 * * * node a.js', 'minute: 61'],
    ['17 3 * * node a.js', 'invalid schedule'],
    ['03:17 node a.js', 'invalid schedule'],
    ['@nightly node a.js', 'invalid schedule'],
    ['0 17 3 * * * node a.js', 'more than five fields'],
    ['0 17 3 * * MON node a.js', 'more than five fields'],
    ['*/5 * * * * 1-5 node a.js', 'more than five fields'],
    ['0 0 30 2 * node a.js', 'would never run'],
    ['17 3 * * *', 'no command'],
    ['@reboot node a.js', 'runs all the time'],
    ['MAILTO=ops@example.com', 'only sets a variable'],
    ['MAILTO=""', 'only sets a variable'],
    ['MAILTO = ops', 'only sets a variable'],
    ["# don't 17 3 * * * node a.js", 'is a comment'],
    ['CRON_TZ=Europe/Berlin 17 3 * * * node a.js', 'start Limpet with TZ'],
    ['report: TZ="UTC" @daily node a.js', 'start Limpet with TZ'],
    ['17 3 * * * node a.js\n18 3 * * * node b.js', 'several lines'],
    ['a: work\r\nb: work', 'several lines'],
    ['worker:', 'no command'],
    ['Worker: work', 'invalid name'],
    ['@daily report: work', 'invalid name'],
    [`${'a'.repeat(65)}: work`, 'shorten it'],
    ['web: node app.js', 'limpet start'],
    ['release: prisma migrate deploy', '--migrate'],
    ...['n1', 'b2', 'j3', 'supervisor', 'access', 'holder'].map((name) => [`${name}: work`, 'Limpet uses itself']),
  ])('%j is refused with its cause', (line, cause) => {
    expect(resolve(line).problems).toEqual([expect.stringContaining(cause)]);
  });

  test('is refused if it comes twice, or without an app', () => {
    expect(resolve('a', 'b', ' a').problems).toEqual([
      '--job: "a" appears twice: to run it twice, give each copy a name',
    ]);
    expect(resolve('a: x', 'b: x', 'a: y').problems).toEqual(['--job: two jobs have the name a: give each its own']);
    const { settings, origins } = resolve('a');
    expect(findUnusedFlags(settings, origins, false)).toEqual([expect.stringContaining('--job needs an app')]);
  });

  test.each([[[{ worker: 'work -v' }, 'report: @daily c']], [{ worker: 'work -v', report: '@daily c' }]])(
    'has its name also if YAML has read it as %j',
    (job) => {
      const file = { path: '/a/limpet.config.yaml', folder: '/a', values: { job } };
      expect(resolveOptions({ flags: new Map(), environment: {}, file, folder: '/a' })).toMatchObject({
        problems: [],
        settings: { job: ['worker: work -v', 'report: @daily c'] },
      });
    },
  );

  test('comes from a list in the file, which an empty flag overrides', () => {
    const file = { path: '/a/limpet.config.json', folder: '/a', values: { job: ['a,b', '@daily c\n'] } };
    const read = (flags: [string, string[]][]) =>
      resolveOptions({ flags: new Map(flags), environment: {}, file, folder: '/a' }).settings.job;
    expect([read([]), read([['--job', ['']]])]).toEqual([['a,b', '@daily c'], []]);
  });
});

describe('a schedule', () => {
  // Berlin goes from 2:00 to 3:00 on 28 March at 1:00 UTC, and from 3:00 to 2:00 on 31 October at 1:00 UTC.
  test.each([
    ['Europe/Berlin', '17 3 * * *', '01-05T12:00', '01-06T02:17 01-07T02:17'],
    ['Europe/Berlin', '30 2 * * *', '03-27T12:00', '03-28T01:00 03-29T00:30'],
    ['Europe/Berlin', '30 0-23/2 * * *', '03-28T00:00', '03-28T01:00 03-28T02:30'],
    ['Europe/Berlin', '30 * * * *', '03-28T00:00', '03-28T00:30 03-28T01:30'],
    ['Europe/Berlin', '*/30 2 * * *', '03-27T12:00', '03-29T00:00'],
    ['Europe/Berlin', '30 2 * * *', '10-30T12:00', '10-31T00:30 11-01T01:30'],
    ['Europe/Berlin', '30 2 * * *', '10-31T01:10', '11-01T01:30'],
    ['Europe/Berlin', '0-59/30 2 * * *', '10-30T12:00', '10-31T00:00 10-31T00:30 11-01T01:00'],
    ['Europe/Berlin', '30 * * * *', '10-31T00:00', '10-31T00:30 10-31T01:30 10-31T02:30'],
    ['Europe/Berlin', '@hourly', '10-30T23:30', '10-31T00:00 10-31T01:00 10-31T02:00'],
    ['America/Santiago', '@daily', '09-04T12:00', '09-05T04:00 09-06T03:00'],
    ['Australia/Lord_Howe', '15 2 * * *', '10-02T00:00', '10-02T15:30 10-03T15:15'],
    // Either day counts, unless one of the two fields begins with a star.
    ['UTC', '0 0 13 * 5', '01-05T00:00', '01-08T00:00 01-13T00:00'],
    ['UTC', '0 0 */2 * 1', '01-05T00:00', '01-11T00:00 01-25T00:00'],
  ])("in %s, %j runs after %s as in Debian's cron", (zone, schedule, from, expected) => {
    vi.stubEnv('TZ', zone);
    let atMs = Date.parse(`2027-${from}Z`);
    const runs = expected.split(' ').map(() => {
      atMs = findNextRun(schedule, atMs);
      return new Date(atMs).toISOString().slice(5, 16);
    });
    expect(runs.join(' ')).toBe(expected);
  });
});
