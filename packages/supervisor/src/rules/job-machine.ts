import { findNextRun, parseJobLine } from '@limpet/config';
import { unreachable } from '@limpet/core';
import type { JobStatus } from '../base/api-types.ts';
import type { AppVersion } from '../base/desired-state.ts';
import { badCommand } from '../base/events.ts';
import type { Job, JobRecord, JobRun, ReadonlyJobs, StoredJobs } from '../base/job-record.ts';
import {
  applyLines,
  decideJob,
  findEndsEveryMs,
  findJobFailure,
  findJobFolder,
  findJobVersion,
  isScheduled,
  keepDrains,
  recordEnd,
  renumber,
} from './jobs.ts';
import type { OperationState } from './operations/state.ts';

type JobShell = Pick<JobRun, 'pid' | 'startTime' | 'mark'>;

/** What the owner can ask of a job. */
export type JobCommand =
  | { readonly kind: 'restart' | 'drain' | 'undrain'; readonly name: string }
  | { readonly kind: 'kill'; readonly name: string; readonly signal: NodeJS.Signals };

export type JobEvent =
  | JobCommand
  /** The first event. Each run that has processes must then get its `exited` and its `gone`. */
  | { readonly kind: 'open'; readonly isReattachment: boolean; hasProcesses(run: JobRun): boolean }
  | { readonly kind: 'tick' }
  /** A restart of all nodes has begun. Jobs get the new code when it has succeeded. */
  | { readonly kind: 'nodes-restart' }
  /** Answers the effect `start`, with the same `now`, and has no effects. Store the jobs before the command may begin. */
  | { readonly kind: 'started'; readonly job: Job; readonly shell: JobShell; readonly sharedMark?: string }
  /** The shell of the run has ended. `how` is as in `JobEnd`. `hasRest`: other processes of the run live. */
  | { readonly kind: 'exited'; readonly job: Job; readonly how: string; readonly hasRest: boolean }
  /** Follows `exited` when the processes that were told to end have gone, and follows a start that has failed. */
  | { readonly kind: 'gone'; readonly job: Job }
  /** From now on no job starts. `stop` also ends all runs. */
  | { readonly kind: 'close' | 'stop' };

export type JobEffect =
  /** To be answered with `started` at once, or with `gone`. */
  | { readonly kind: 'start'; readonly job: Job; readonly version: AppVersion }
  /** Null stands for `--kill-signal`. `wasAsked`: an earlier supervisor has sent that. */
  | { readonly kind: 'end'; readonly job: Job; readonly signal: NodeJS.Signals | null; readonly wasAsked: boolean }
  | { readonly kind: 'forget'; readonly job: Job }
  | { readonly kind: 'warn' | 'report'; readonly text: string }
  | { readonly kind: 'store'; readonly isDurable: boolean };

export interface JobSurroundings {
  /** The values of `--job`. A reload brings another array. While they are not known, the jobs stay as they are, and none starts. */
  readonly lines: readonly string[] | null;
  /** Each release has its own lines. */
  readonly isOfReleases?: boolean;
  /** Since the epoch. */
  readonly nowMs: number;
  readonly monotonicMs: number;
}

/** A reattachment is no stop, so a run that is due in the present minute still takes place. */
const reattachmentMs = 60_000;
const knownRunsMax = 1_000;

/**
 * When the jobs of `--job` start and end. Does no I/O, and only `step` changes its state.
 *
 * Invariant: a job starts only while it has no `run`, and loses that only when its processes have gone, but for those that a scheduled run
 * leaves in the background. Where the rules are in doubt, a job pauses.
 */
export class JobMachine {
  readonly #stored: StoredJobs;
  readonly #state: OperationState;
  #now: JobSurroundings = { lines: [], nowMs: 0, monotonicMs: 0 };
  #effects: JobEffect[] = [];
  #isOpen = false;
  #lines: readonly string[] | null = null;
  /** Names the code that jobs should run, as `JobRun.code` does. Null while there is none. */
  #code: string | null = null;
  /** The code that a node has been ready with. */
  #servedCode: string | null = null;
  /** The version in which jobs may start now, or null. */
  #version: AppVersion | null = null;
  /** When the pause after a job's last end is over, on the monotonic clock. */
  readonly #pauses = new WeakMap<JobRecord, number>();
  /** The jobs between their effect `start` and their event `gone`. Such a job has no `run` until `started`. */
  readonly #launched = new WeakSet<JobRecord>();
  /** The jobs that `limpet restart` has asked to start. */
  readonly #wanted = new WeakSet<JobRecord>();
  /** The results of `findNextRun`, which is too slow for each tick. */
  readonly #knownRuns = new Map<string, number>();

  constructor(stored: StoredJobs, state: OperationState) {
    this.#stored = stored;
    this.#state = state;
  }

  get stored(): ReadonlyJobs {
    return this.#stored;
  }

  get mayStart(): boolean {
    return this.#version !== null;
  }

  /** Whether a job that runs all the time has processes. */
  get hasContinuous(): boolean {
    return this.#stored.jobs.some(({ run }) => run !== null && !isScheduled(run));
  }

  /** The time from the last step until a tick is due; infinity if none is. */
  get waitMs(): number {
    const { nowMs, monotonicMs } = this.#now;
    const waitsMs = (this.#isOpen ? this.#stored.jobs : []).flatMap((job) => [
      this.#dueAtOf(job) - nowMs,
      (this.#pauses.get(job) ?? 0) - monotonicMs,
    ]);
    return Math.min(...waitsMs.filter((ms) => ms > 0));
  }

  /** Throws LIMPET_BAD_COMMAND for a command that it refuses, and has then changed nothing. */
  step(event: JobEvent, now: JobSurroundings): readonly JobEffect[] {
    this.#now = now;
    this.#effects = [];
    this.#apply(event);
    if (this.#isOpen && event.kind !== 'started') this.#advance();
    // The file has all jobs, so one write is enough for a step that changes many.
    const stores = this.#effects.filter((effect) => effect.kind === 'store');
    const store = stores.find(({ isDurable }) => isDurable) ?? stores[0];
    return [...this.#effects.filter(({ kind }) => kind !== 'store'), ...(store ? [store] : [])];
  }

  #apply(event: JobEvent): void {
    const stored = this.#stored;
    switch (event.kind) {
      case 'open':
        this.#open(event);
        break;
      case 'nodes-restart':
        if (stored.jobs.length === 0) break;
        stored.isRestarting = true;
        this.#store();
        break;
      case 'started':
        this.#onStart(event.job, event);
        break;
      case 'exited':
        this.#onExit(event.job, event);
        break;
      case 'gone':
        this.#onGone(event.job);
        break;
      case 'restart':
        this.#restart(this.#find(event.name));
        break;
      case 'kill': {
        const job = this.#find(event.name);
        if (job.run === null) throw badCommand(`${job.name} is not running`);
        this.#end(job, event.signal);
        break;
      }
      case 'drain':
      case 'undrain': {
        const job = this.#find(event.name);
        // The runs that a drain has left out are not made up for.
        if (job.isDrained) job.passedMs = Math.max(job.passedMs, this.#now.nowMs);
        job.isDrained = event.kind === 'drain';
        this.#wanted.delete(job);
        this.#store(true);
        break;
      }
      case 'close':
      case 'stop':
        if (event.kind === 'stop') for (const job of stored.jobs) this.#end(job);
        this.#isOpen = false;
        this.#version = null;
        break;
      case 'tick':
        break;
      default:
        unreachable(event);
    }
  }

  #open({ isReattachment, hasProcesses }: JobEvent & { readonly kind: 'open' }): void {
    const stored = this.#stored;
    const { lines, nowMs } = this.#now;
    if (!isReattachment) {
      // A job may have outlived all nodes. The new ones run the code that is on disk now.
      stored.restarts += 1;
      stored.isRestarting = false;
    }
    for (const job of stored.jobs) {
      job.passedMs = Math.max(job.passedMs, isReattachment ? nowMs - reattachmentMs : nowMs);
      if (!isReattachment) Object.assign(job, { shortLives: 0, recentEnds: [] });
      if (job.run !== null && !hasProcesses(job.run)) recordEnd(job, job.run.exit ?? this.#exitOf(job, 'unknown'));
      else if (job.run?.isStopping) this.#effects.push({ kind: 'end', job, signal: null, wasAsked: true });
    }
    if (!isReattachment && lines !== null && stored.jobs.every(({ run }) => run === null)) {
      this.#applyLines(lines);
      renumber(stored.jobs, lines);
    }
    this.#isOpen = true;
  }

  #exitOf({ run }: JobRecord, how: string): NonNullable<JobRun['exit']> {
    const hasFailed = how !== 'exit 0' && how !== 'unknown';
    return { atMs: this.#now.nowMs, how, hasFailed, wasAsked: run?.isStopping === true };
  }

  #onStart(job: JobRecord, { shell, sharedMark }: JobEvent & { readonly kind: 'started' }): void {
    this.#stored.mark ??= sharedMark;
    job.run = { ...shell, line: job.line, code: this.#code ?? '', startedAt: this.#now.nowMs, isStopping: false };
  }

  #onExit(job: JobRecord, { how, hasRest }: JobEvent & { readonly kind: 'exited' }): void {
    const { run } = job;
    if (run === null) return;
    run.exit ??= this.#exitOf(job, how);
    // As under cron, what a scheduled run has left goes on. But a shell that was killed may have left the run itself.
    if (hasRest && (!isScheduled(run) || /^sig/i.test(how))) this.#end(job);
  }

  #onGone(job: JobRecord): void {
    const exit = job.run?.exit ?? this.#exitOf(job, 'not started');
    this.#launched.delete(job);
    this.#pauses.set(job, this.#now.monotonicMs + recordEnd(job, exit));
    this.#effects.push({
      kind: job.lastEnd?.hasFailed ? 'warn' : 'report',
      text: `${job.name} has ended (${exit.how})`,
    });
    this.#store();
  }

  #find(name: string): JobRecord {
    const job = this.#stored.jobs.find((one) => one.name === name);
    if (job !== undefined) return job;
    const names = this.#stored.jobs.map((one) => one.name).join(', ');
    throw badCommand(`there is no job ${name}; the jobs are ${names || 'given with --job'}`);
  }

  /** Restarts a job that runs all the time, or runs a scheduled one now. */
  #restart(job: JobRecord): void {
    const { name, run } = job;
    const other = this.#findAwaited(job);
    if (!job.isListed) throw badCommand(`${name} was removed, and ends with its run: limpet kill ${name} ends that`);
    if (job.isDrained) throw badCommand(`${name} is drained: run limpet undrain ${name}`);
    if (run !== null && isScheduled(run) && !this.#isOverdue(job))
      throw badCommand(`${name} is still running: wait until that run has ended, or end it with limpet kill ${name}`);
    if (other !== undefined)
      throw badCommand(
        `${name} may be an edit of ${other.name}, and waits for its run: limpet kill ${other.name} ends that`,
      );
    if (!this.mayStart)
      throw badCommand(`${name} has to wait until a version serves, and its deploy or restart has ended`);
    this.#wanted.add(job);
    this.#end(job);
  }

  /** Only SIGKILL follows another signal. */
  #end(job: JobRecord, signal: NodeJS.Signals | null = null): void {
    if (job.run === null || (job.run.isStopping && signal !== 'SIGKILL')) return;
    job.run.isStopping = true;
    this.#effects.push({ kind: 'end', job, signal, wasAsked: false });
    this.#store();
  }

  #store(isDurable = false): void {
    this.#effects.push({ kind: 'store', isDurable });
  }

  #advance(): void {
    this.#followLines();
    this.#concludeRestart();
    this.#chooseVersion();
    const { nowMs, monotonicMs } = this.#now;
    const version = this.#version;
    for (const job of this.#stored.jobs) {
      const step = decideJob(job, {
        nowMs,
        code: this.#code,
        mayStart: version !== null,
        isBusy: job.run !== null || this.#launched.has(job) || this.#findAwaited(job) !== undefined,
        dueAtMs: this.#dueAtOf(job),
        isPausing: monotonicMs < (this.#pauses.get(job) ?? 0),
        isWanted: this.#wanted.has(job),
      });
      if (step.kind === 'stop') this.#end(job);
      else if (step.kind === 'skip') {
        job.passedMs = nowMs;
        this.#effects.push({ kind: 'warn', text: step.warning });
        this.#store();
      } else if (step.kind === 'start' && version !== null) {
        job.passedMs = Math.max(job.passedMs, nowMs);
        this.#wanted.delete(job);
        this.#pauses.delete(job);
        this.#launched.add(job);
        this.#effects.push({ kind: 'start', job, version });
      }
    }
  }

  #followLines(): void {
    const stored = this.#stored;
    const { lines } = this.#now;
    const before = stored.jobs;
    if (lines === null) return;
    if (this.#lines === lines && before.every(({ isListed, run }) => isListed || run !== null)) return;
    this.#lines = lines;
    this.#applyLines(lines);
    for (const job of before) if (!stored.jobs.includes(job)) this.#effects.push({ kind: 'forget', job });
    if (before.length + stored.jobs.length > 0) this.#store();
  }

  #applyLines(lines: readonly string[]): void {
    const stored = this.#stored;
    const before = stored.jobs;
    stored.jobs = applyLines(before, lines, this.#now.nowMs);
    if (this.#now.isOfReleases) stored.absentDrained = keepDrains(before, stored.jobs, stored.absentDrained ?? []);
  }

  /** A restart of all nodes that has succeeded makes the code a new one, so the jobs restart too. */
  #concludeRestart(): void {
    const { desired, abandonedRestart } = this.#state;
    const stored = this.#stored;
    if (!stored.isRestarting || desired.dueRestarts.length > 0) return;
    stored.isRestarting = false;
    if (abandonedRestart === null) stored.restarts += 1;
    this.#store();
  }

  /** Finds the code that jobs should run. They may start with it once a node has been ready with it, and no other code is on trial. */
  #chooseVersion(): void {
    const { desired, workers, lastRecall } = this.#state;
    const version = findJobVersion(desired.now, lastRecall?.version);
    if (version === null) {
      [this.#code, this.#servedCode, this.#version] = [null, null, null];
      return;
    }
    const folder = findJobFolder(desired.now, version);
    this.#code = JSON.stringify([version.name, version.versionSlot, folder, this.#stored.restarts]);
    const hasReadyNode = workers.some(({ slot, readyAt }) => readyAt !== null && version.nodes.includes(slot.id));
    if (hasReadyNode) this.#servedCode = this.#code;
    const mayStart = this.#servedCode === this.#code && !this.#isOnTrial() && this.#now.lines !== null;
    this.#version = mayStart ? version : null;
  }

  /** Whether the files on disk may be those that are being tried. */
  #isOnTrial(): boolean {
    const { restarts, rollout } = this.#state.desired.now;
    const hasNewFolder = restarts.some(({ folder }) => folder !== undefined);
    return this.#stored.isRestarting || hasNewFolder || rollout?.kind === 'stop-first';
  }

  /** Another job, whose run may be this one's from before an edit. */
  #findAwaited(job: JobRecord): JobRecord | undefined {
    return this.#stored.jobs.find((other) => other !== job && other.run?.awaitedBy?.includes(job.name));
  }

  #nextRun(schedule: string | null, afterMs: number): number {
    if (schedule === null) return Number.POSITIVE_INFINITY;
    const key = `${schedule} ${afterMs}`;
    const atMs = this.#knownRuns.get(key) ?? findNextRun(schedule, afterMs);
    if (this.#knownRuns.size >= knownRunsMax) this.#knownRuns.clear();
    this.#knownRuns.set(key, atMs);
    return atMs;
  }

  #dueAtOf({ line, isListed, isDrained, passedMs }: JobRecord): number {
    return this.#nextRun(isListed && !isDrained ? parseJobLine(line).schedule : null, passedMs);
  }

  /** Whether its scheduled run has outlasted the time of the next. */
  #isOverdue({ line, run }: JobRecord, nowMs = this.#now.nowMs): boolean {
    if (run === null || !isScheduled(run)) return false;
    return this.#nextRun(parseJobLine(line).schedule ?? parseJobLine(run.line).schedule, run.startedAt) <= nowMs;
  }

  describe(job: Job, nowMs: number): Omit<JobStatus, 'command' | 'restarts' | 'memoryBytes'> {
    const { run, isDrained } = job;
    const isOverdue = this.#isOverdue(job, nowMs);
    const failure = findJobFailure(job, nowMs, isOverdue);
    const endsEveryMs = findEndsEveryMs(job, nowMs);
    const dueAtMs = this.#dueAtOf(job);
    const idle = isDrained ? 'drained' : this.mayStart && this.#findAwaited(job) === undefined ? 'waiting' : 'paused';
    return {
      id: job.name,
      schedule: parseJobLine(job.line).schedule,
      state: run === null ? idle : run.isStopping ? 'stopping' : 'running',
      pid: run?.pid ?? null,
      uptimeMs: run && Math.max(0, nowMs - run.startedAt),
      lastEnd: job.lastEnd,
      nextRunAtMs: Number.isFinite(dueAtMs) ? dueAtMs : null,
      ...(isDrained && { isDrained }),
      ...(isOverdue && { isOverdue }),
      ...(job.wasAborted && job.lastEnd !== null && { wasAborted: true }),
      ...(endsEveryMs !== null && { endsEveryMs }),
      ...(failure !== null && { failure }),
    };
  }
}
