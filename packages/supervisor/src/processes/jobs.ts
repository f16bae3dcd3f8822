import { type SpawnOptions, spawn } from 'node:child_process';
import { findNextRun, parseJobLine } from '@limpet/config';
import type { JobStatus } from '../base/api-types.ts';
import type { AppVersion } from '../base/desired-state.ts';
import { type Audience, badCommand } from '../base/events.ts';
import { reasonOf } from '../base/files.ts';
import type { JobRecord, JobRun } from '../base/job-record.ts';
import { applyLines, decideJob, findJobFailure, findJobVersion, isScheduled, recordEnd } from '../rules/jobs.ts';
import type { OperationState } from '../rules/operations/state.ts';
import { findGroup, readJobs, type StoredJobs, writeJobs } from '../run-directory/job-file.ts';
import type { OutputFile } from '../run-directory/output.ts';
import { formatExit } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { jobLaunch } from './launch-specs.ts';
import { RunningChild } from './running-child.ts';

/** The command begins only when the supervisor has stored the pid, and says so. So no job runs of which the next supervisor knows nothing. */
const gate = 'read -r _ && exec /bin/sh -c "$1" </dev/null';
/** A takeover is no stop, so a run that is due in the present minute still takes place. */
const takeoverMs = 60_000;
/** A timer does not notice a change of the clock, so none is longer than this. */
const timerMsMax = 60_000;
const inheritedCheckMs = 500;

/** What only this supervisor knows of a job. */
interface LiveJob {
  readonly output: OutputFile;
  /** Null also while only the children of an earlier supervisor's run are left. */
  running: RunningChild | null;
  /** Resolves when the present run is recorded as ended. */
  ended: Promise<void>;
  /** On the monotonic clock. */
  pauseEndsAt: number;
  /** The next scheduled run, and what it was computed from. */
  due: { readonly key: string; readonly atMs: number } | null;
}

/** The processes and the output of the jobs. rules/jobs.ts decides which of them run. */
export class Jobs {
  readonly #environment: ProcessEnvironment;
  readonly #state: OperationState;
  readonly #publicPort: number;
  readonly #stored: StoredJobs;
  readonly #live = new Map<JobRecord, LiveJob>();
  #lines: readonly string[] | null = null;
  #isOpen = false;
  #code: string | null = null;
  /** The code that a node has been ready with. */
  #servedCode: string | null = null;
  /** The version in which jobs may start now, or null. */
  #version: AppVersion | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(environment: ProcessEnvironment, state: OperationState, publicPort: number) {
    this.#environment = environment;
    this.#state = state;
    this.#publicPort = publicPort;
    this.#stored = readJobs(environment.run);
  }

  get mayStart(): boolean {
    return this.#version !== null;
  }

  get isStopping(): boolean {
    return this.#stored.jobs.some(({ run }) => run?.isStopping);
  }

  /** Whether a job that runs all the time has processes. */
  get hasContinuous(): boolean {
    return this.#stored.jobs.some(({ run }) => run !== null && !isScheduled(run));
  }

  /** Takes over what an earlier supervisor has left, and begins to follow the options. */
  open(isTakeover: boolean): void {
    const stored = this.#stored;
    const lines = this.#environment.options.job;
    const nowMs = Date.now();
    if (!isTakeover) {
      // A job may have outlived all nodes. The new ones run the code that is on disk now.
      stored.restarts += 1;
      stored.isRestarting = false;
    }
    for (const job of stored.jobs) {
      job.passedMs = Math.max(job.passedMs, isTakeover ? nowMs - takeoverMs : nowMs);
      if (!isTakeover) job.shortLives = 0;
      if (job.run !== null && findGroup(job.run) === null)
        recordEnd(job, { atMs: nowMs, how: 'unknown', hasFailed: false });
    }
    if (!isTakeover && stored.jobs.every(({ run }) => run === null)) {
      stored.jobs = applyLines(stored.jobs, lines, nowMs);
      for (const job of stored.jobs) job.name = `j${lines.indexOf(job.line) + 1}`;
    }
    this.#isOpen = true;
    for (const job of stored.jobs) if (job.run !== null) this.#inherit(job, job.run);
    this.advance();
  }

  #inherit(job: JobRecord, run: JobRun): void {
    const { options } = this.#environment;
    const { pid, startTime, startedAt, isStopping } = run;
    const incarnation = this.#environment.table.lastIncarnationOf(job.name);
    const running = RunningChild.inherit(this.#environment, {
      name: job.name,
      role: 'job',
      incarnation,
      pid,
      startTime,
      startedAt,
    });
    if (running === null) {
      const ending = findGroup(run)?.end(options.killSignal, options.ownEndMs, isStopping);
      run.isStopping = true;
      this.#liveOf(job).ended = Promise.resolve(ending).then(() => this.#onEnd(job, 'unknown', false));
      return;
    }
    this.#attach(job, running);
    // It has no exit event, and a quiet cluster does not poll.
    const timer = setInterval(() => running.check(), inheritedCheckMs).unref();
    void running.ended.then(() => clearInterval(timer));
    if (isStopping) void running.end(null, options.ownEndMs);
  }

  /** Call when a restart of all nodes has begun. Jobs get the new code when it has succeeded. */
  followRestart(): void {
    if (this.#stored.jobs.length === 0) return;
    this.#stored.isRestarting = true;
    this.#save();
    this.advance();
  }

  /** Takes the steps that are due. */
  advance(): void {
    if (!this.#isOpen) return;
    this.#followOptions();
    this.#followCode();
    clearTimeout(this.#timer);
    const { jobs } = this.#stored;
    const nowMs = Date.now();
    const facts = (job: JobRecord) => ({
      nowMs,
      code: this.#code,
      // A new line may be an edit of any removed one.
      mayStart:
        this.#version !== null && !jobs.some(({ run }) => run && !isScheduled(run) && !this.#lines?.includes(run.line)),
      dueAtMs: this.#dueAtOf(job),
      isPausing: performance.now() < this.#liveOf(job).pauseEndsAt,
    });
    for (const job of jobs) {
      const step = decideJob(job, facts(job));
      if (step.kind === 'start' || step.kind === 'skip') job.passedMs = nowMs;
      if (step.kind === 'start') this.#start(job);
      else if (step.kind === 'stop') this.#stop(job);
      else if (step.kind === 'skip') {
        this.#environment.warn(`a run of ${job.name} is skipped, because ${step.why}`);
        this.#save();
      }
    }
    const waitsMs = jobs.flatMap((job) => [
      this.#dueAtOf(job) - nowMs,
      this.#liveOf(job).pauseEndsAt - performance.now(),
    ]);
    const waitMs = Math.min(...waitsMs.filter((ms) => ms > 0));
    if (Number.isFinite(waitMs))
      this.#timer = setTimeout(() => this.advance(), Math.min(Math.ceil(waitMs), timerMsMax)).unref();
  }

  #followOptions(): void {
    const { options, table, outputs } = this.#environment;
    const stored = this.#stored;
    if (this.#lines === options.job && stored.jobs.every(({ isListed, run }) => isListed || run !== null)) return;
    const hadJobs = stored.jobs.length > 0;
    this.#lines = options.job;
    stored.jobs = applyLines(stored.jobs, options.job, Date.now());
    for (const [job, { output }] of this.#live) {
      if (stored.jobs.includes(job)) continue;
      table.retire(job.name);
      outputs.remove(output);
      this.#live.delete(job);
    }
    if (hadJobs || stored.jobs.length > 0) this.#save();
  }

  #followCode(): void {
    const { desired, workers, lastRecall, abandonedRestart } = this.#state;
    const { restarts, rollout } = desired.now;
    const stored = this.#stored;
    if (stored.isRestarting && desired.dueRestarts.length === 0) {
      stored.isRestarting = false;
      if (abandonedRestart === null) stored.restarts += 1;
      this.#save();
    }
    const version = findJobVersion(desired.now, lastRecall?.version);
    // Until a restart has succeeded, the main version has a folder that it may lose again.
    const formerFolder = restarts.find(({ folder }) => folder !== undefined)?.folder;
    const folder = version === desired.main ? (formerFolder ?? version.folder) : version?.folder;
    this.#code = version && JSON.stringify([version.name, version.versionSlot, folder, stored.restarts]);
    if (version === null) this.#servedCode = null;
    else if (workers.some(({ slot, readyAt }) => readyAt !== null && version.nodes.includes(slot.id)))
      this.#servedCode = this.#code;
    // The files on disk may be those that are being tried.
    const isOnTrial = stored.isRestarting || formerFolder !== undefined || rollout?.kind === 'stop-first';
    this.#version = this.#servedCode === this.#code && !isOnTrial ? version : null;
  }

  #liveOf(job: JobRecord): LiveJob {
    const { name: node } = job;
    const live = this.#live.get(job) ?? {
      output: this.#environment.openOutput(node, (line) => this.#environment.emit({ kind: 'output', node, line })),
      running: null,
      ended: Promise.resolve(),
      pauseEndsAt: 0,
      due: null,
    };
    this.#live.set(job, live);
    return live;
  }

  #dueAtOf(job: JobRecord): number {
    const { schedule } = parseJobLine(job.line);
    if (schedule === null || !job.isListed) return Number.POSITIVE_INFINITY;
    const live = this.#liveOf(job);
    const key = `${schedule} ${job.passedMs}`;
    if (live.due?.key !== key) live.due = { key, atMs: findNextRun(schedule, job.passedMs) };
    return live.due.atMs;
  }

  #start(job: JobRecord): void {
    const environment = this.#environment;
    const { name, line } = job;
    const [version, code] = [this.#version, this.#code];
    if (version === null || code === null)
      throw badCommand(`${name} has to wait until a version serves, and its deploy or restart has ended`);
    const fail = (why: string): void => {
      environment.warn(`${name} cannot be started: ${why}`);
      this.#onEnd(job, 'not started', true);
    };
    try {
      const logFd = this.#liveOf(job).output.lend();
      const options: SpawnOptions = {
        ...jobLaunch(environment, version, this.#publicPort),
        detached: true,
        stdio: ['pipe', logFd, logFd],
      };
      const child = spawn('/bin/sh', ['-c', gate, name, parseJobLine(line).command], options);
      const running = RunningChild.watch(environment, child, {
        name,
        role: 'job',
        incarnation: environment.table.nextIncarnation(name),
      });
      if (!(running instanceof RunningChild)) {
        this.#liveOf(job).pauseEndsAt = Number.POSITIVE_INFINITY;
        void running.then(fail);
        return;
      }
      job.run = {
        line,
        code,
        pid: running.pid,
        startTime: running.entry.startTime,
        startedAt: Date.now(),
        isStopping: false,
      };
      this.#attach(job, running);
      child.stdin?.on('error', () => running.check()).end(this.#save(isScheduled(job)) ? '\n' : '');
      this.#report(
        `${name} ${isScheduled(job) ? 'begins a run' : 'starts'} with the code of ${version.name} (pid ${running.pid})`,
      );
    } catch (error) {
      this.#liveOf(job).pauseEndsAt = Number.POSITIVE_INFINITY;
      queueMicrotask(() => fail(reasonOf(error)));
    }
  }

  #attach(job: JobRecord, running: RunningChild): void {
    const live = this.#liveOf(job);
    live.running = running;
    live.ended = new Promise((resolve) =>
      running.onDeath((status) => {
        const hasFailed = status.kind === 'signal' || (status.kind === 'exit' && status.code !== 0);
        resolve(running.gone.then(() => this.#onEnd(job, formatExit(status), hasFailed)));
      }),
    );
  }

  #stop(job: JobRecord): void {
    const { run, name } = job;
    const { killSignal, ownEndMs } = this.#environment.options;
    if (run === null || run.isStopping) return;
    run.isStopping = true;
    void this.#liveOf(job)
      .running?.end(killSignal, ownEndMs)
      .then((wasInTime) => {
        if (!wasInTime)
          this.#environment.warn(
            `${name} was killed, because it had not ended ${ownEndMs / 1_000} s after ${killSignal} (--kill-timeout)`,
          );
      });
    this.#save();
  }

  #onEnd(job: JobRecord, how: string, hasFailed: boolean): void {
    const live = this.#liveOf(job);
    live.running = null;
    live.output.finish();
    live.pauseEndsAt = performance.now() + recordEnd(job, { atMs: Date.now(), how, hasFailed });
    if (job.lastEnd?.hasFailed) this.#environment.warn(`${job.name} has ended (${how})`);
    else this.#report(`${job.name} has ended (${how})`);
    this.#save();
    this.advance();
  }

  #report(message: string): void {
    this.#environment.emit({ kind: 'operation', node: null, change: 'job', message });
  }

  #save(durable = false): boolean {
    try {
      writeJobs(this.#environment.run, this.#stored, durable);
      return true;
    } catch (error) {
      this.#environment.warn(`no job starts while ${this.#environment.run.jobs} cannot be written: ${reasonOf(error)}`);
      return false;
    }
  }

  /** Restarts a job that runs all the time, or runs a scheduled one now. Throws LIMPET_BAD_COMMAND. */
  restart(name: string): void {
    this.advance();
    const listed = this.#stored.jobs.filter(({ isListed }) => isListed);
    const job = listed.find((one) => one.name === name);
    if (job === undefined)
      throw badCommand(
        `there is no job ${name}; the jobs are ${listed.map((one) => one.name).join(', ') || 'given with --job'}`,
      );
    if (job.run !== null && isScheduled(job.run))
      throw badCommand(`${name} is still running: wait until that run has ended`);
    if (job.run === null || this.#version === null) this.#start(job);
    else this.#stop(job);
  }

  /** From now on no job starts. */
  close(): void {
    this.#isOpen = false;
    this.#version = null;
    clearTimeout(this.#timer);
  }

  /** Also ends scheduled runs. Resolves when no process is left. */
  async stop(): Promise<void> {
    this.close();
    for (const job of this.#live.keys()) this.#stop(job);
    await Promise.all([...this.#live.values()].map(({ ended }) => ended));
  }

  async kill(): Promise<void> {
    const ended = this.stop();
    for (const { run } of this.#stored.jobs) if (run !== null) findGroup(run)?.signal('SIGKILL');
    await ended;
  }

  describe(audience: Audience): readonly JobStatus[] {
    const nowMs = Date.now();
    return this.#stored.jobs.flatMap((job) => {
      const { name, run, lastEnd } = job;
      const live = this.#live.get(job);
      if (live === undefined) return [];
      const { schedule, command } = parseJobLine(job.line);
      const failure = findJobFailure(job, nowMs);
      const dueAtMs = this.#dueAtOf(job);
      return {
        id: name,
        schedule,
        ...(audience === 'text' && { command }),
        state: run === null ? (this.#version === null ? 'paused' : 'waiting') : run.isStopping ? 'stopping' : 'running',
        pid: run?.pid ?? null,
        uptimeMs: run && Math.max(0, nowMs - run.startedAt),
        restarts: schedule === null ? this.#environment.table.restartsOf(name) : 0,
        memoryBytes: live.running?.group.measure().memoryBytes ?? 0,
        lastEnd,
        nextRunAtMs: Number.isFinite(dueAtMs) ? dueAtMs : null,
        ...(failure !== null && { failure }),
      };
    });
  }
}
