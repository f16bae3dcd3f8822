/** The lines of `--job`, and their schedules. crontab(5) and cron(8) of Debian are the model. */

import { createRequire } from 'node:module';
import type * as croner from 'croner';
import { show } from '../parsing/fields.ts';
import type { OptionReader } from '../parsing/reader.ts';

export interface JobLine {
  /** Five fields, or a word such as `@daily`. Null: the job runs all the time. */
  readonly schedule: string | null;
  /** For the shell. */
  readonly command: string;
}

const minuteMs = 60_000;
const jobsMax = 100;
/** No argument and no variable can contain it. */
const separator = '\0';

/** A program may begin with a digit, as 7z does. */
const firstFieldPattern = /^(?:[*?]|\d[\d*,/:-]*(?:\s|$))/;
const sixthFieldPattern = /^(?:[*?]|(?:\d+|sun|mon|tue|wed|thu|fri|sat)(?:[,/-]|\s|$))/i;

export function parseJobLine(line: string): JobLine {
  const pattern = firstFieldPattern.test(line) ? /^\S+(?:\s+\S+){0,4}/ : /^@\S*/;
  const [schedule = ''] = pattern.exec(line) ?? [];
  return { schedule: schedule.replace(/\s+/g, ' ') || null, command: line.slice(schedule.length).trim() };
}

/** The first run after `afterMs`, in the time zone of this process; infinity if there is none. Both are milliseconds since the epoch. */
export function findNextRun(schedule: string, afterMs: number): number {
  const { Cron }: typeof croner = createRequire(import.meta.url)('croner');
  const [minute = '', hour = '', day = '', , weekday = ''] = schedule.split(' ');
  const isWild = (field: string): boolean => field.startsWith('*');
  const options = { mode: '5-part', domAndDow: isWild(day) || isWild(weekday) } as const;
  const next = (cron: croner.Cron, ms: number): number =>
    cron.nextRun(new Date(ms))?.getTime() ?? Number.POSITIVE_INFINITY;
  if (isWild(minute) || isWild(hour) || schedule === '@hourly') return next(new Cron(schedule, options), afterMs);
  // A fixed time runs when the clock first reaches it, also if summer time skips or repeats it. Croner does not count `0-23/2` as fixed,
  // and drops a time that is skipped just before midnight. So here it only computes what the clock shows.
  const cron = new Cron(schedule, { ...options, utcOffset: 0 });
  for (let shownMs = next(cron, shownAt(afterMs)); Number.isFinite(shownMs); shownMs = next(cron, shownMs)) {
    // Without its Z, the text is a local time. Of a repeated one, JavaScript takes the first. A skipped one lands too late.
    let atMs = Date.parse(new Date(shownMs).toISOString().slice(0, -1));
    while (shownAt(atMs - minuteMs) >= shownMs) atMs -= minuteMs;
    if (atMs > afterMs) return atMs;
  }
  return Number.POSITIVE_INFINITY;
}

/** What the local clock shows at this moment, read as UTC. */
const shownAt = (ms: number): number => ms - new Date(ms).getTimezoneOffset() * minuteMs;

function findLineProblem(line: string): string | null {
  const { schedule, command } = parseJobLine(line);
  if (schedule === null) return null;
  const fields = 'minute, hour, day, month and weekday';
  if (schedule === '@reboot')
    return 'has no time: without a schedule, a job starts with the cluster and runs all the time';
  if (sixthFieldPattern.test(command))
    return `has more than five fields: a schedule is ${fields}, without seconds or years`;
  try {
    if (!Number.isFinite(findNextRun(schedule, 0))) return 'would never run, because there is no such date';
  } catch (error) {
    const cause = (error as Error).message.replace(/^CronPattern: |\.$/g, '');
    return `has a wrong schedule: ${cause}. Give ${fields}, and then the command`;
  }
  return command === '' ? 'has no command after its schedule' : null;
}

function linesOf(written: unknown): readonly string[] | undefined {
  const lines: unknown = typeof written === 'string' ? written.split(separator) : written;
  if (!Array.isArray(lines) || !lines.every((line) => typeof line === 'string' && !line.includes(separator)))
    return undefined;
  return lines.map((line: string) => line.trim()).filter((line) => line !== '');
}

const findProblems = (lines: readonly string[]): readonly string[] =>
  lines.length > jobsMax
    ? [`there are ${lines.length} jobs, and a cluster runs ${jobsMax} at most`]
    : lines.flatMap((line, at) => {
        const problem = lines.indexOf(line) < at ? 'is given twice, but a job runs only once' : findLineProblem(line);
        return problem === null ? [] : `"${show(line)}" ${problem}`;
      });

export const jobLines: OptionReader<readonly string[]> = {
  placeholder: '<line>',
  unit: null,
  allowed: 'a command, or the five fields of a crontab and a command',
  schema: { type: ['string', 'array'], items: { type: 'string' } },
  repeatable: true,
  separator,
  read(written) {
    const lines = linesOf(written);
    return lines !== undefined && findProblems(lines).length === 0 ? lines : undefined;
  },
  explain: (written) => findProblems(linesOf(written) ?? []),
};
