import { parseJobLine } from '@limpet/config';
import { messageOf, unreachable } from '@limpet/core';
import {
  createMark,
  type EndOptions,
  type ProcessGroup,
  ShellCommand,
  startTimeOf,
  withOneScan,
  writeLog,
} from '@limpet/system';
import type { JobStatus } from '../base/api-types.ts';
import type { AppVersion } from '../base/desired-state.ts';
import type { Audience } from '../base/events.ts';
import type { Job, JobRun } from '../base/job-record.ts';
import {
  type JobCommand,
  type JobEffect,
  type JobEvent,
  JobMachine,
  type JobSurroundings,
} from '../rules/job-machine.ts';
import { isScheduled } from '../rules/jobs.ts';
import type { OperationState } from '../rules/operations/state.ts';
import { backgroundName, backgroundOf, endOptionsOf, groupOf, readJobs, writeJobs } from '../run-directory/job-file.ts';
import type { OutputFile } from '../run-directory/output.ts';
import { type ExitStatus, formatExit, type ProcessWatch } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { jobLaunch } from './launch-specs.ts';
import type { ReleaseJobs } from './release-jobs.ts';

/** The command begins only when the supervisor has stored the pid, and says so. So no job runs of which the next supervisor knows nothing. */
const gate = ['/bin/sh', '-c', 'read -r _ && exec "$@" </dev/null', 'limpet'];
/** A timer does not notice a change of the clock, so none is longer than this. */
const timerMsMax = 60_000;
const inheritedCheckMs = 500;

interface LiveRun {
  readonly group: ProcessGroup;
  /** Resolves when the processes have gone, once they are told to end. */
  ending?: Promise<unknown>;
  /** Resolves when the run is recorded as ended. */
  ended?: Promise<void>;
}

/** The processes and the output of the jobs. `JobMachine` decides which of them run. */
export class Jobs {
  readonly #environment: ProcessEnvironment;
  readonly #publicPort: number;
  readonly #machine: JobMachine;
  readonly #releaseJobs: ReleaseJobs;
  readonly #runs = new Map<Job, LiveRun>();
  readonly #outputs = new Map<Job, OutputFile>();
  #isOpened = false;
  #background: Pick<LiveRun, 'group' | 'ending'> | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(environment: ProcessEnvironment, state: OperationState, publicPort: number, releaseJobs: ReleaseJobs) {
    this.#releaseJobs = releaseJobs;
    this.#environment = environment;
    this.#publicPort = publicPort;
    this.#machine = new JobMachine(readJobs(environment.run), state);
  }

  get #jobs(): readonly Job[] {
    return this.#isOpened ? this.#machine.stored.jobs : [];
  }

  get mayStart(): boolean {
    return this.#machine.mayStart;
  }

  get hasContinuous(): boolean {
    return this.#machine.hasContinuous;
  }

  get isStopping(): boolean {
    return this.#jobs.some(({ run }) => run?.isStopping);
  }

  /** The names of those that `stop` would wait for. */
  findRunning(): readonly string[] {
    const names = this.#jobs.flatMap(({ name, run }) => (run === null ? [] : name));
    const hasBackground = this.#isOpened && backgroundOf(this.#machine.stored).pids.length > 0;
    return hasBackground ? [...names, backgroundName] : names;
  }

  has(name: string): boolean {
    return this.#jobs.some((job) => job.name === name);
  }

  /** Takes over what an earlier supervisor has left, and begins to follow the options. */
  open(isReattachment: boolean): void {
    this.#isOpened = true;
    withOneScan(() => {
      for (const job of this.#jobs) if (job.run !== null) this.#inherit(job, job.run);
    });
    const living = [...this.#runs.keys()].map(({ run }) => run);
    this.#step({ kind: 'open', isReattachment, hasProcesses: (run) => living.includes(run) });
  }

  #inherit(job: Job, run: JobRun): void {
    const group = groupOf(run);
    if (group.pids.length === 0) return;
    const watch = this.#environment.watch.inherit(run.pid, run.startTime);
    // It has no exit event, and a quiet cluster does not poll.
    const timer = setInterval(() => watch?.check(), inheritedCheckMs).unref();
    void this.#follow(job, run, group, watch).then(() => clearInterval(timer));
  }

  /** Takes the steps that are due. */
  advance(): void {
    this.#step({ kind: 'tick' });
  }

  /** Call when a restart of all nodes has begun. */
  followRestart(): void {
    this.#step({ kind: 'nodes-restart' });
  }

  /** Throws LIMPET_BAD_COMMAND. */
  command(command: JobCommand): void {
    this.advance();
    this.#step(command);
  }

  #step(event: JobEvent): void {
    const [lines, { isOfReleases }] = [this.#releaseJobs.currentLines(), this.#releaseJobs];
    const now = { lines, isOfReleases, nowMs: Date.now(), monotonicMs: performance.now() };
    withOneScan(() => {
      for (const effect of this.#machine.step(event, now)) this.#perform(effect, now);
    });
    // So that `limpet logs` knows a job before its first run, and an earlier run's background is heard.
    for (const job of this.#jobs) this.#outputOf(job);
    clearTimeout(this.#timer);
    const { waitMs } = this.#machine;
    if (Number.isFinite(waitMs))
      this.#timer = setTimeout(() => this.advance(), Math.min(Math.ceil(waitMs), timerMsMax)).unref();
  }

  #perform(effect: JobEffect, now: JobSurroundings): void {
    const environment = this.#environment;
    switch (effect.kind) {
      case 'start':
        this.#start(effect.job, effect.version, now).catch((error: unknown) => {
          environment.warn(`${effect.job.name} cannot be started: ${messageOf(error)}`);
          this.#step({ kind: 'gone', job: effect.job });
        });
        break;
      case 'end': {
        const { job, signal, wasAsked } = effect;
        const live = this.#runs.get(job);
        if (live !== undefined && job.run !== null)
          live.ending = this.#end(job.name, live.group, signal, endOptionsOf(job.run, wasAsked));
        break;
      }
      case 'forget': {
        const output = this.#outputs.get(effect.job);
        if (output !== undefined) environment.outputs.remove(output);
        this.#outputs.delete(effect.job);
        environment.table.retire(effect.job.name);
        break;
      }
      case 'warn':
        environment.warn(effect.text);
        break;
      case 'report':
        environment.emit({ kind: 'operation', node: null, change: 'job', message: effect.text });
        break;
      case 'store':
        try {
          this.#save(effect.isDurable);
        } catch (error) {
          environment.warn(`no job starts while ${messageOf(error)}`);
        }
        break;
      default:
        unreachable(effect);
    }
  }

  #outputOf(job: Job): OutputFile {
    const { name: node } = job;
    return this.#outputs.getOrInsertComputed(job, () =>
      this.#environment.openOutput(node, (line) => this.#environment.emit({ kind: 'output', node, line })),
    );
  }

  /** Records the start in this turn, or rejects. */
  async #start(job: Job, version: AppVersion, now: JobSurroundings): Promise<void> {
    const environment = this.#environment;
    const sharedMark = this.#machine.stored.mark ?? createMark();
    const mark = `${sharedMark}/${createMark()}`;
    const logFd = this.#outputOf(job).lend();
    const command = new ShellCommand(parseJobLine(job.line).command, {
      ...jobLaunch(environment, version, this.#publicPort),
      mark,
      through: gate,
      stdio: ['pipe', logFd, logFd],
    });
    const { shell } = command;
    const { pid } = shell;
    if (pid === undefined) return void (await command.exited);
    const startTime = startTimeOf(pid);
    this.#machine.step({ kind: 'started', job, shell: { pid, startTime, mark }, sharedMark }, now);
    try {
      this.#save(isScheduled(job));
    } catch (error) {
      // It still waits at the gate.
      shell.kill('SIGKILL');
      throw error;
    }
    const watch = environment.watch.watch(pid);
    shell.on('exit', (code, signal) => watch.exited(code, signal));
    environment.table.nextIncarnation(job.name);
    void this.#follow(job, { pid, startTime }, command, watch);
    const begins = `${job.name} ${isScheduled(job) ? 'begins a run' : 'starts'}`;
    writeLog(logFd, `limpet: ${begins} at ${new Date(now.nowMs).toLocaleString('sv')}\n`);
    shell.stdin?.on('error', () => watch.check()).end('\n');
    this.#perform({ kind: 'report', text: `${begins} with the code of ${version.name} (pid ${pid})` }, now);
  }

  /** Tells the machine how the run ends. `watch` is null if its shell has ended already. */
  #follow(
    job: Job,
    { pid, startTime }: Pick<JobRun, 'pid' | 'startTime'>,
    group: ProcessGroup,
    watch: ProcessWatch | null,
  ): Promise<void> {
    const { table } = this.#environment;
    const live: LiveRun = { group };
    this.#runs.set(job, live);
    // The rotation of the log finds its writers there.
    if (watch)
      table.add({ name: job.name, role: 'job', incarnation: table.lastIncarnationOf(job.name), pid, startTime });
    const death = new Promise<ExitStatus>((resolve) => {
      if (watch === null) resolve({ kind: 'unknown' });
      else watch.onDeath = resolve;
    });
    live.ended = death.then(async (status) => {
      const hasRest = !(await group.untilEmpty(0));
      this.#step({ kind: 'exited', job, how: formatExit(status), hasRest });
      await live.ending;
      if (watch) table.remove(pid);
      this.#runs.delete(job);
      this.#outputs.get(job)?.finish();
      this.#step({ kind: 'gone', job });
    });
    return live.ended;
  }

  async #end(name: string, group: ProcessGroup, given: NodeJS.Signals | null, how?: EndOptions): Promise<void> {
    const { options, warn } = this.#environment;
    const signal = given ?? options.killSignal;
    if (signal === 'SIGKILL') await group.kill();
    else if (!(await group.end(signal, options.ownEndMs, how)))
      warn(
        `${name} was killed, because it had not ended ${options.ownEndMs / 1_000} s after ${signal} (--kill-timeout)`,
      );
  }

  #save(isDurable: boolean): void {
    const { run } = this.#environment;
    try {
      writeJobs(run, this.#machine.stored, isDurable);
    } catch (error) {
      throw new Error(`${run.jobs} cannot be written: ${messageOf(error)}`, { cause: error });
    }
  }

  /** From now on no job starts. */
  close(): void {
    this.#step({ kind: 'close' });
  }

  /** Also ends scheduled runs, and what they have left in the background. Resolves when no process is left. */
  async stop(): Promise<void> {
    if (!this.#isOpened) return;
    this.#step({ kind: 'stop' });
    if (this.#background === null) {
      const group = backgroundOf(this.#machine.stored);
      this.#background = { group, ending: this.#end(backgroundName, group, null) };
    }
    await Promise.all([this.#background.ending, ...[...this.#runs.values()].map(({ ended }) => ended)]);
  }

  async kill(): Promise<void> {
    const ended = this.stop();
    const killed = withOneScan(() => [this.#background, ...this.#runs.values()].map((live) => live?.group.kill()));
    await Promise.all([ended, ...killed]);
  }

  describe(audience: Audience): readonly JobStatus[] {
    const describe = (job: Job): JobStatus => ({
      ...this.#machine.describe(job, Date.now()),
      ...(audience === 'text' && { command: parseJobLine(job.line).command }),
      restarts: isScheduled(job) ? 0 : this.#environment.table.restartsOf(job.name),
      memoryBytes: this.#runs.get(job)?.group.measure().memoryBytes ?? 0,
    });
    return withOneScan(() => this.#jobs.map(describe));
  }
}
