import { type JobGuess, matchJobs, parseJobLine } from '@limpet/config';
import type { AppVersion, DesiredState } from '../base/desired-state.ts';
import type { JobRecord, JobRun } from '../base/job-record.ts';
import { delayAfter } from './operations/back-off.ts';
import { isWatching } from './operations/rollout.ts';

// The rules for one job of `--job`, and for their list. job-machine.ts applies them. Times are milliseconds since the epoch.

/** A worker may exit with 0 after some tasks, to be started anew. supervisord's `startsecs` is the same. */
const workedMs = 1_000;
/** A job that runs all the time starts again without a pause if it has run this long. */
const settledMs = 60_000;
/** A crash after so long is not one of a series, as in Kubernetes. */
const stableMs = 600_000;
const endsToTell = 3;
const recentEndsMax = 10;
/** As in cron, a clock that jumps further ahead has been corrected, and its skipped runs are not made up for. */
const lateMsMax = 3 * 3_600_000;
/** A clock that goes back further was wrong, and must not hold a job up until it has caught up. */
const earlyMsMax = 7 * 24 * 3_600_000;
/** As in cron, a line with a star as its hour has no fixed time that a clock which is set back could repeat. */
const anyHourPattern = /^(?:\S+ \*|@hourly)/;

export const isScheduled = ({ line }: { readonly line: string }): boolean => parseJobLine(line).schedule !== null;

/** The version whose code jobs run, which is the last that has won. Null while the only node changes its version. */
export function findJobVersion(desired: DesiredState, recalled: string | undefined): AppVersion | null {
  const { versions, rollout } = desired;
  const [main] = versions;
  if (rollout === null) return main;
  if (rollout.kind === 'stop-first') return rollout.stage === 'trial' ? main : null;
  // A new version is the main one already while it is watched.
  if (rollout.kind === 'switch' || isWatching(desired))
    return versions.find(({ name }) => name === rollout.from) ?? main;
  return rollout.from === main.name && recalled === main.name ? null : main;
}

/** The release whose code the jobs of this version run. Until a restart has succeeded, the main version may lose its new folder again. */
export function findJobFolder({ versions, restarts }: DesiredState, version: AppVersion): string | undefined {
  const former = version === versions[0] ? restarts.find(({ folder }) => folder !== undefined)?.folder : undefined;
  return former ?? version.folder;
}

const isNamed = (line: string): boolean => parseJobLine(line).name !== null;
const commandOf = (line: string): string => parseJobLine(line).command;
const byName = (one: string, other: string): number => one.localeCompare(other, 'en', { numeric: true });

/** A line without a name is an edit of the unnamed job that has its command or, failing that, of one that is scheduled or not like it. */
const guesses: readonly JobGuess[] = [
  (old, line) => (old.name ?? line.name) === null && old.command === line.command,
  (old, line) => (old.name ?? line.name) === null && (old.schedule === null) === (line.schedule === null),
];

/** The jobs for these lines, and the removed ones that still run. A job keeps its name. */
export function applyLines(jobs: readonly JobRecord[], lines: readonly string[], nowMs: number): readonly JobRecord[] {
  const { matches, added } = matchJobs(jobs, ({ line }) => line, lines, guesses);
  const kept = jobs.filter((job) => matches.has(job) || job.run !== null);
  /** Those of which nothing proves what they were before. */
  const fresh: string[] = [];
  for (const job of kept) {
    const line = matches.get(job);
    job.isListed = line !== undefined;
    if (line === undefined || line === job.line) continue;
    if (!isNamed(line)) fresh.push(job.name);
    Object.assign(job, { line, passedMs: Math.max(job.passedMs, nowMs), shortLives: 0, recentEnds: [], lastEnd: null });
  }
  for (const line of added) {
    let number = 1;
    while (kept.some(({ name }) => name === `j${number}`)) number += 1;
    const name = parseJobLine(line).name ?? `j${number}`;
    // It may only have got another name.
    const isDrained = jobs.some((job) => job.isDrained && !matches.has(job) && commandOf(job.line) === commandOf(line));
    kept.push({ name, line, isListed: true, isDrained, passedMs: nowMs, shortLives: 0, lastEnd: null, run: null });
    fresh.push(name);
  }
  for (const { run, line, isListed } of kept)
    if (run !== null && !(isListed && (run.line === line || isNamed(line))))
      run.awaitedBy = [...new Set([...(run.awaitedBy ?? []), ...fresh])];
  return kept.sort((a, b) => byName(a.name, b.name));
}

/**
 * A release may lack a drained job that a rollback or a later release brings back. This drains the new jobs that one of the `absent` lines
 * stands for, and returns the lines of the drained jobs that are absent now.
 */
export function keepDrains(
  before: readonly JobRecord[],
  after: readonly JobRecord[],
  absent: readonly string[],
): readonly string[] {
  const isSame = (line: string, job: JobRecord): boolean =>
    parseJobLine(line).name === job.name || commandOf(line) === commandOf(job.line);
  const added = after.filter((job) => !before.includes(job));
  for (const job of added) if (absent.some((line) => isSame(line, job))) job.isDrained = true;
  const removed = before.filter((job) => job.isDrained && !after.includes(job)).map(({ line }) => line);
  return [...absent, ...removed].filter((line) => !after.some((job) => job.isDrained && isSame(line, job)));
}

/** Gives the jobs without a name their numbers in the order of the lines. Call only while none runs. */
export function renumber(jobs: readonly JobRecord[], lines: readonly string[]): void {
  const unnamed = lines.filter((line) => !isNamed(line));
  for (const job of jobs) if (!isNamed(job.line)) job.name = `j${unnamed.indexOf(job.line) + 1}`;
}

export interface JobFacts {
  readonly nowMs: number;
  /** Names the code that jobs are to run, and changes when they are to be replaced. Null: none may run. */
  readonly code: string | null;
  /** That code has been ready in a node, and is not on trial. */
  readonly mayStart: boolean;
  /** A run goes on that is its own, or may have been before an edit. */
  readonly isBusy: boolean;
  /** The job's next scheduled run. */
  readonly dueAtMs: number;
  /** Its pause after an end is not over. */
  readonly isPausing: boolean;
  /** The owner has asked for a run now. */
  readonly isWanted: boolean;
}

export type JobStep =
  | { readonly kind: 'wait' | 'start' | 'stop' }
  /** The schedule goes on from now, without a run. */
  | { readonly kind: 'skip'; readonly warning: string };

export function decideJob(job: JobRecord, facts: JobFacts): JobStep {
  const { nowMs, code, mayStart, isBusy, dueAtMs, isPausing, isWanted } = facts;
  const { name, run } = job;
  const isOff = !job.isListed || job.isDrained === true;
  // A scheduled run is never cut for new code, or for a drain.
  if (run !== null && !run.isStopping && !isScheduled(run) && (run.code !== code || run.line !== job.line || isOff))
    return { kind: 'stop' };
  if (isOff) return { kind: 'wait' };
  if (isWanted && mayStart && !isBusy) return { kind: 'start' };
  const { schedule } = parseJobLine(job.line);
  if (schedule === null) return { kind: mayStart && !isBusy && !isPausing ? 'start' : 'wait' };
  if (job.passedMs - nowMs > (anyHourPattern.test(schedule) ? 60_000 : earlyMsMax))
    return { kind: 'skip', warning: `the clock has gone back, and the schedule of ${name} follows it` };
  if (nowMs < dueAtMs) return { kind: 'wait' };
  const skip = (why: string): JobStep => ({ kind: 'skip', warning: `a run of ${name} is skipped, because ${why}` });
  if (isBusy) return skip('the previous run has not finished');
  if (nowMs - dueAtMs > lateMsMax) return skip('it was due more than three hours ago');
  return { kind: mayStart ? 'start' : 'wait' };
}

/** Call when the run is over, or could not be started. Returns the pause before the job's next start. */
export function recordEnd(job: JobRecord, { wasAsked, ...end }: NonNullable<JobRun['exit']>): number {
  const { run } = job;
  job.run = null;
  const livedMs = end.atMs - (run?.startedAt ?? end.atMs);
  const isContinuous = !isScheduled(run ?? job);
  const isUnasked = isContinuous && !wasAsked;
  const hasCrashed = isUnasked && !(end.how === 'exit 0' && livedMs >= workedMs);
  job.lastEnd = isContinuous ? { ...end, hasFailed: hasCrashed } : end;
  job.wasAborted = (!isContinuous && wasAsked) || undefined;
  job.shortLives = hasCrashed && livedMs < stableMs ? job.shortLives + 1 : 0;
  job.recentEnds = isUnasked ? [...(job.recentEnds ?? []), end.atMs].slice(-recentEndsMax) : [];
  return livedMs < settledMs ? delayAfter(job.shortLives) : 0;
}

/** The mean time between the job's last `count` ends. Null once the present run has clearly outlasted that. */
function findRhythm({ recentEnds = [], run }: JobRecord, count: number, nowMs: number): number | null {
  const ends = recentEnds.slice(-count);
  const everyMs = Math.max(0, (ends.at(-1) ?? 0) - (ends[0] ?? 0)) / Math.max(1, ends.length - 1);
  return run !== null && nowMs - run.startedAt >= Math.max(settledMs, 2 * everyMs) ? null : Math.round(everyMs);
}

/** How often a job that runs all the time ends by itself, or null. Its exit code may hide a crash, as that of `worker | tee log` does. */
export const findEndsEveryMs = (job: JobRecord, nowMs: number): number | null =>
  (job.recentEnds?.length ?? 0) < endsToTell || job.isDrained ? null : findRhythm(job, recentEndsMax, nowMs);

/** Why the owner has to look at the job, or null. */
export function findJobFailure(job: JobRecord, nowMs: number, isOverdue = false): string | null {
  const { name, lastEnd, shortLives } = job;
  if (isOverdue)
    return `a run of ${name} is overdue, and is blocking all later runs: to abort it, use limpet kill ${name}`;
  if (lastEnd === null || job.isDrained) return null;
  const advice = `(${lastEnd.how}): see limpet logs ${name}`;
  if (isScheduled(job)) return lastEnd.hasFailed ? `the last run of ${name} has failed ${advice}` : null;
  return shortLives < endsToTell || findRhythm(job, shortLives, nowMs) === null
    ? null
    : `${name} keeps failing, ${shortLives} times in a row ${advice}`;
}
