/** The lines of `--job`, and their schedules. crontab(5) and cron(8) of Debian are the model. */

import { createRequire } from 'node:module';
import type * as croner from 'croner';
import { show } from '../parsing/fields.ts';
import type { OptionReader } from '../parsing/reader.ts';

export interface JobLine {
  /** As in a Procfile. Null: Limpet gives it a number. */
  readonly name: string | null;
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

const namePattern = /^([a-z][a-z0-9_-]*):(?:\s+|$)/;
/** A job's name is also that of its log file. */
const nameLengthMax = 64;
const quoted = String.raw`"(?:\\.|[^"\\])*"|'[^']*'|\\.`;
/** The parts in which a line break does not end a command. */
const continuedPattern = new RegExp(String.raw`${quoted}|(?:&&|\|)\s+`, 'gs');
const assignment = String.raw`[A-Za-z_]\w*=(?:${quoted}|[^\s"'\\;&|(\x60])*`;
const assignmentsPattern = new RegExp(String.raw`^(?:${assignment}(?:\s+|$))+`, 's');

/** Whether Limpet has a log of this name that holds no output of the app. */
export const isOwnLog = (name: string): boolean => /^(?:b\d+|supervisor|holder|access)$/.test(name);

export function parseJobLine(line: string): JobLine {
  const [prefix = '', name = null] = namePattern.exec(line) ?? [];
  const rest = line.slice(prefix.length);
  const [schedule = ''] = (firstFieldPattern.test(rest) ? /^\S+(?:\s+\S+){0,4}/ : /^@\S*/).exec(rest) ?? [];
  const command = rest.slice(schedule.length).trim();
  if (schedule === '') return { name, schedule: null, command };
  // A crontab has a backslash before each percent sign, which cron removes.
  return { name, schedule: schedule.replace(/\s+/g, ' '), command: command.replaceAll('\\%', '%') };
}

/** Whether an existing job's line and a new line mean the same job. */
export type JobGuess = (old: JobLine, line: JobLine) => boolean;

/**
 * Finds the new line of each existing job, and the lines that are left as `added`. A job that has kept its line or its name comes first.
 * The other jobs are matched by `guesses`, in their order.
 */
export function matchJobs<Job>(
  jobs: readonly Job[],
  lineOf: (job: Job) => string,
  lines: readonly string[],
  guesses: readonly JobGuess[],
): { readonly matches: ReadonlyMap<Job, string>; readonly added: readonly string[] } {
  const matches = new Map<Job, string>();
  const byGuess = (guess: JobGuess) => (old: string, line: string) => guess(parseJobLine(old), parseJobLine(line));
  const hasSameName = byGuess((old, { name }) => name !== null && name === old.name);
  const isKept = (old: string, line: string): boolean => old === line || hasSameName(old, line);
  let added = lines;
  for (const isSame of [isKept, ...guesses.map(byGuess)])
    added = added.filter((line) => {
      const job = jobs.find((one) => !matches.has(one) && isSame(lineOf(one), line));
      if (job !== undefined) matches.set(job, line);
      return job === undefined;
    });
  return { matches, added };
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

function findNameProblem(name: string): string | null {
  if (name === 'web') return "is a Procfile's web process, not a job: pass its command to limpet start";
  if (name === 'release')
    return "is a Procfile's release step, and would run again and again as a job: pass its command to limpet run, or to the --migrate of a service";
  if (isOwnLog(name) || /^[nj]\d+$/.test(name)) return `has the name ${name}, which Limpet uses itself: choose another`;
  return name.length > nameLengthMax ? `has a name of more than ${nameLengthMax} characters: shorten it` : null;
}

/** The other lines of a crontab or a Procfile would do nothing, or something else than there. */
function findCommandProblem(command: string): string | null {
  if (command === '') return 'has no command';
  if (command.startsWith('#')) return 'is a comment: leave it out';
  if (/^[\w.-]+:(?:\s|$)/.test(command))
    return 'has an invalid name: the name comes first, begins with a lowercase letter, and has only lowercase letters, digits, - and _';
  const rest = command.replace(assignmentsPattern, '');
  if (rest === '' || /^\w+\s+=(?:\s|$)/.test(command))
    return "only sets a variable: put it before a job's command, or in --env-file. Limpet sends no mail, and its shell is /bin/sh";
  if (rest !== command && parseJobLine(rest).schedule !== null)
    return 'has a variable before its schedule: put it before the command. For another time zone, start Limpet with TZ set';
  return null;
}

function findLineProblem(line: string): string | null {
  const { name, schedule, command } = parseJobLine(line);
  if (/[\r\n]/.test(line.replace(continuedPattern, '')))
    return 'has several lines: pass each job separately. To run several commands in one job, join them with && or put them in a script';
  const problem = schedule === null ? null : findScheduleProblem(schedule, command);
  return (name && findNameProblem(name)) ?? problem ?? findCommandProblem(command);
}

function findScheduleProblem(schedule: string, command: string): string | null {
  const fields = 'minute, hour, day, month and weekday';
  if (schedule === '@reboot')
    return 'has no time: without a schedule, a job starts with the cluster and runs all the time';
  if (sixthFieldPattern.test(command))
    return `has more than five fields: a schedule is ${fields}, without seconds or years`;
  try {
    if (!Number.isFinite(findNextRun(schedule, 0))) return 'would never run, because there is no such date';
  } catch (error) {
    const cause = (error as Error).message.replace(/^CronPattern: |\.$/g, '');
    return `has an invalid schedule: ${cause}. Write ${fields}, and then the command`;
  }
  return null;
}

/** YAML reads `worker: node worker.js` without quotes as a key and its value. */
function joinNames(item: unknown): unknown {
  if (typeof item !== 'object' || item === null || Array.isArray(item)) return [item];
  return Object.entries(item).map(([name, rest]) =>
    typeof rest === 'string' ? `${name}: ${rest}` : (rest ?? `${name}:`),
  );
}

function linesOf(written: unknown): readonly string[] | undefined {
  const lines = typeof written === 'string' ? written.split(separator) : [written].flat().flatMap(joinNames);
  if (!lines.every((line): line is string => typeof line === 'string' && !line.includes(separator))) return undefined;
  return lines.map((line) => line.trim()).filter((line) => line !== '');
}

function findProblems(lines: readonly string[]): readonly string[] {
  if (lines.length > jobsMax) return [`there are ${lines.length} jobs, and a cluster runs ${jobsMax} at most`];
  const names = lines.map((line) => parseJobLine(line).name);
  return lines.flatMap((line, at) => {
    const name = names[at] ?? null;
    if (lines.indexOf(line) < at) return `"${show(line)}" appears twice: to run it twice, give each copy a name`;
    if (name !== null && names.indexOf(name) < at) return `two jobs have the name ${name}: give each its own`;
    const problem = findLineProblem(line);
    return problem === null ? [] : `"${show(line)}" ${problem}`;
  });
}

export const jobLines: OptionReader<readonly string[]> = {
  placeholder: '<line>',
  unit: null,
  allowed: 'a command, optionally preceded by a name with a colon and by a five-field cron expression',
  schema: { type: ['string', 'array', 'object'], items: { type: ['string', 'object'] } },
  repeatable: true,
  separator,
  read(written) {
    const lines = linesOf(written);
    return lines !== undefined && findProblems(lines).length === 0 ? lines : undefined;
  },
  explain: (written) => findProblems(linesOf(written) ?? []),
};
