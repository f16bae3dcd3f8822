import { parseJobLine } from '@limpet/config';
import type { JobEnd } from '../base/api-types.ts';
import type { AppVersion, DesiredState } from '../base/desired-state.ts';
import type { JobRecord } from '../base/job-record.ts';
import { delayAfter } from './operations/back-off.ts';
import { isWatching } from './operations/rollout.ts';

/*
 * When the jobs of `--job` start and end. Does no I/O. Times are milliseconds since the epoch.
 *
 * Invariant: a job starts only while it has no `run`, and loses that only when all its processes have gone. Where the rules are in doubt,
 * a job pauses.
 */

/** A job that runs all the time is sound once it has run this long. */
const stableMs = 60_000;
const shortLivesToWarn = 3;
/** As in cron, a clock that jumps further ahead has been corrected, and its skipped runs are not made up for. */
const lateMsMax = 3 * 3_600_000;
/** A clock that goes back further was wrong, and must not hold a job up until it has caught up. */
const earlyMsMax = 7 * 24 * 3_600_000;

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

/**
 * The jobs for these lines, and the removed ones that still run. A job keeps its name. A changed line takes the place of a removed one with
 * its command, or else of its kind, so that it waits for that one's run.
 */
export function applyLines(jobs: readonly JobRecord[], lines: readonly string[], nowMs: number): readonly JobRecord[] {
  const all = [...jobs];
  let fresh = lines.filter((line) => !jobs.some((job) => job.line === line));
  const commandOf = (line: string): string => parseJobLine(line).command;
  for (const keyOf of [commandOf, (line: string) => isScheduled({ line })]) {
    fresh = fresh.filter((line) => {
      const former = all.find((job) => !lines.includes(job.line) && keyOf(job.line) === keyOf(line));
      if (former === undefined) return true;
      Object.assign(former, { line, passedMs: Math.max(former.passedMs, nowMs), shortLives: 0, lastEnd: null });
      return false;
    });
  }
  for (const job of all) job.isListed = lines.includes(job.line);
  const kept = all.filter(({ isListed, run }) => isListed || run !== null);
  for (const line of fresh) {
    let number = 1;
    while (kept.some(({ name }) => name === `j${number}`)) number += 1;
    kept.push({ name: `j${number}`, line, isListed: true, passedMs: nowMs, shortLives: 0, lastEnd: null, run: null });
  }
  return kept.sort((a, b) => Number(a.name.slice(1)) - Number(b.name.slice(1)));
}

export interface JobFacts {
  readonly nowMs: number;
  /** Names the code that jobs are to run, and changes when they are to be replaced. Null: none may run. */
  readonly code: string | null;
  /** That code has been ready in a node, and is not on trial. */
  readonly mayStart: boolean;
  /** The job's next scheduled run. */
  readonly dueAtMs: number;
  /** Its pause after an end is not over. */
  readonly isPausing: boolean;
}

export type JobStep =
  | { readonly kind: 'wait' | 'start' | 'stop' }
  /** The schedule goes on from now, without a run. */
  | { readonly kind: 'skip'; readonly why: string };

export function decideJob(job: JobRecord, { nowMs, code, mayStart, dueAtMs, isPausing }: JobFacts): JobStep {
  const { run, isListed } = job;
  // A scheduled run is never cut for new code.
  if (run !== null && !run.isStopping && !isScheduled(run) && (run.code !== code || run.line !== job.line || !isListed))
    return { kind: 'stop' };
  if (!isListed) return { kind: 'wait' };
  if (!isScheduled(job)) return { kind: run === null && mayStart && !isPausing ? 'start' : 'wait' };
  if (job.passedMs - nowMs > earlyMsMax) return { kind: 'skip', why: 'the clock has gone back by more than a week' };
  if (nowMs < dueAtMs) return { kind: 'wait' };
  if (run !== null) return { kind: 'skip', why: 'the run before it has not ended' };
  if (nowMs - dueAtMs > lateMsMax) return { kind: 'skip', why: 'its time has passed more than three hours ago' };
  return { kind: mayStart ? 'start' : 'wait' };
}

/** Call when all processes of the job have gone, or none could be started. Returns the pause before its next start. */
export function recordEnd(job: JobRecord, end: JobEnd): number {
  const { run } = job;
  job.run = null;
  const wasAsked = run?.isStopping === true;
  const isContinuous = !isScheduled(run ?? job);
  job.lastEnd = isContinuous ? { ...end, hasFailed: !wasAsked } : end;
  const isShort = end.atMs - (run?.startedAt ?? end.atMs) < stableMs;
  job.shortLives = isContinuous && !wasAsked && isShort ? job.shortLives + 1 : 0;
  return delayAfter(job.shortLives);
}

/** Why the owner has to look at the job, or null. */
export function findJobFailure(job: JobRecord, nowMs: number): string | null {
  const { name, lastEnd, shortLives, run } = job;
  if (lastEnd === null) return null;
  const advice = `(${lastEnd.how}): see limpet logs ${name}`;
  if (isScheduled(job)) return lastEnd.hasFailed ? `the last run of ${name} has failed ${advice}` : null;
  const isStable = run !== null && nowMs - run.startedAt >= stableMs;
  return shortLives < shortLivesToWarn || isStable
    ? null
    : `${name} keeps failing, ${shortLives} times in a row ${advice}`;
}
