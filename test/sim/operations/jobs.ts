import { LimpetError, unreachable } from '@limpet/core';
import { type AppVersion, type Job, type JobEffect, type JobEvent, JobMachine } from '@limpet/supervisor';
import { Process } from '../machine/process.ts';
import { Rng } from '../machine/rng.ts';
import type { OperationsSupervisor } from './supervisor.ts';
import type { OperationsWorld } from './world.ts';

/** The work that the owner has, and whether it has a schedule. Each keeps its identity through all edits of its line. */
const tasks = { mail: false, queue: false, report: true, backup: true };
type Task = keyof typeof tasks;
const taskOf = (line: string): Task => /do-(\w+)/.exec(line)?.[1] as Task;

/** The clock of schedules runs this much faster, so that a seed meets many of their minutes. */
const clockFactor = 20;

/** One run of a job. Its shell may end before its work. */
interface ModelRun {
  readonly task: Task;
  readonly version: AppVersion;
  readonly shell: Process;
  readonly work: Process;
  readonly pid: number;
  isSignalled: boolean;
}

/** What outlasts a supervisor: the lines of `--job`, their processes and `jobs.json`. Half of the seeds have no jobs. */
export class JobWorld {
  readonly rng: Rng;
  readonly isUsed: boolean;
  lines: readonly string[] = [];
  file = JSON.stringify({ jobs: [], isRestarting: false, restarts: 0 });
  runs: readonly ModelRun[] = [];
  lastPid = 1;
  /** The names for which a drain has reported success. */
  readonly drained = new Set<string>();

  constructor(seed: number) {
    this.rng = new Rng(seed, 1_002);
    this.isUsed = this.rng.chance(0.5);
    if (this.isUsed) this.edit(1);
  }

  /** Changes the line of each task with this probability: its name, its flags, or whether it has one. */
  edit(probability: number): void {
    const { rng } = this;
    this.lines = Object.entries(tasks).flatMap(([task, isScheduled]) => {
      if (!rng.chance(probability)) return this.lines.filter((line) => taskOf(line) === task);
      const line = `${rng.chance(0.5) ? `${task}: ` : ''}${isScheduled ? '* * * * * ' : ''}do-${task} -${rng.int(3)}`;
      return rng.chance(0.75) ? line : [];
    });
    for (const name of this.drained)
      if (!this.lines.some((line) => line.startsWith(`${name}:`))) this.drained.delete(name);
  }
}

/** As processes/jobs.ts: runs the product's `JobMachine` for one supervisor, and performs its effects on model runs. This is the check `jobs`. */
export class ModelJobs {
  readonly machine: JobMachine;
  readonly #world: OperationsWorld;
  readonly #supervisor: OperationsSupervisor;
  readonly #runs = new Map<Job, ModelRun>();

  constructor(world: OperationsWorld, supervisor: OperationsSupervisor) {
    this.#world = world;
    this.#supervisor = supervisor;
    this.machine = new JobMachine(JSON.parse(world.jobs.file), supervisor.machine.state);
  }

  open(isReattachment: boolean): void {
    for (const job of this.machine.stored.jobs) {
      const run = this.#world.jobs.runs.find(({ pid, work }) => pid === job.run?.pid && work.isAlive);
      if (run !== undefined) this.#follow(job, run);
    }
    this.step({
      kind: 'open',
      isReattachment,
      hasProcesses: ({ pid }) => [...this.#runs.values()].some((run) => run.pid === pid),
    });
  }

  step(event: JobEvent): void {
    const { jobs, nowMs, settings, isHealed } = this.#world;
    const { process } = this.#supervisor;
    if (!process.isAlive) return;
    for (const effect of this.machine.step(event, {
      lines: jobs.lines,
      nowMs: nowMs * clockFactor,
      monotonicMs: nowMs,
    })) {
      if (process.isAlive) this.#perform(effect, event);
      if (settings.faultMs !== null && !isHealed && process.isAlive && jobs.rng.chance(0.005)) this.#supervisor.kill();
    }
  }

  /** A reload with other lines, a command for a job, or the death of a run or of its shell alone. */
  disturb(): void {
    const world = this.#world;
    const { rng, runs, drained } = world.jobs;
    const kind = rng.pick(['reload', 'reload', 'crash', 'restart', 'kill', 'drain', 'undrain'] as const);
    if (kind === 'crash') runs[rng.int(runs.length)]?.[rng.pick(['shell', 'work'] as const)].kill();
    if (kind === 'crash' || !this.#supervisor.process.isAlive) return;
    if (kind === 'reload') world.jobs.edit(0.4);
    this.step({ kind: 'tick' });
    const job = this.machine.stored.jobs[rng.int(this.machine.stored.jobs.length)];
    world.log.line(
      'operator',
      kind === 'reload' ? `limpet reload: ${world.jobs.lines}` : `limpet ${kind} ${job?.name}`,
    );
    if (kind === 'reload' || job === undefined) return;
    const { name } = job;
    if (kind === 'undrain') drained.delete(name);
    try {
      this.step({ kind, name, signal: 'SIGKILL' });
    } catch (error) {
      if (!(error instanceof LimpetError)) throw error;
    }
    if (kind === 'drain' && name in tasks && job.isListed && this.#supervisor.process.isAlive) drained.add(name);
  }

  #perform(effect: JobEffect, cause: JobEvent): void {
    const world = this.#world;
    switch (effect.kind) {
      case 'start':
        this.#start(effect.job, effect.version);
        break;
      case 'end': {
        const run = this.#runs.get(effect.job);
        if (run === undefined) break;
        if (tasks[run.task] && !run.isSignalled && cause.kind === 'tick')
          world.fail('jobs', `a run of ${run.task} is cut unasked`);
        run.isSignalled = true;
        run.shell.kill();
        const limitMs = effect.signal === 'SIGKILL' ? 0 : world.settings.options.ownEndMs;
        world.scheduler.at(world.jobs.rng.between(0, limitMs), null, () => run.work.kill());
        break;
      }
      case 'store':
        world.jobs.file = JSON.stringify(this.machine.stored);
        break;
      case 'warn':
      case 'report':
        world.log.line('supervisor', effect.text);
        break;
      case 'forget':
        break;
      default:
        unreachable(effect);
    }
  }

  #start(job: Job, version: AppVersion): void {
    const world = this.#world;
    const { jobs, scheduler } = world;
    const task = taskOf(job.line);
    world.count('starts of jobs');
    world.log.line('supervisor', `starts ${job.name} (${job.line}) with ${version.name}`);
    jobs.runs = jobs.runs.filter(({ work }) => work.isAlive);
    if (jobs.runs.some((run) => run.task === task)) world.fail('jobs', `${task} is started beside itself`);
    if (jobs.drained.has(job.name)) world.fail('jobs', `${job.name} is started although it is drained`);
    if (!world.isHealed && jobs.rng.chance(0.05)) {
      // Either the spawn has failed, or the write of its record, after which the command does not begin.
      if (jobs.rng.chance(0.5)) this.step({ kind: 'started', job, shell: { pid: ++jobs.lastPid, startTime: null } });
      scheduler.at(0, this.#supervisor.thread, () => this.step({ kind: 'gone', job }));
      return;
    }
    const pid = ++jobs.lastPid;
    const run = { task, version, pid, shell: new Process(task), work: new Process(task), isSignalled: false };
    jobs.runs = [...jobs.runs, run];
    run.work.whenDead(() => run.shell.die('self', run.work.end?.how ?? '', null));
    if (tasks[task]) scheduler.at(jobs.rng.between(10, 8_000), null, () => run.work.die('self', 'exit 0', null));
    this.step({ kind: 'started', job, shell: { pid, startTime: null } });
    jobs.file = JSON.stringify(this.machine.stored);
    this.#follow(job, run);
  }

  #follow(job: Job, run: ModelRun): void {
    const { shell, work } = run;
    const afterDeath = (process: Process, act: () => void): void => {
      const soon = (): void => void this.#world.scheduler.at(1, this.#supervisor.thread, act);
      if (process.isAlive) process.whenDead(soon);
      else soon();
    };
    const isInherited = !shell.isAlive;
    this.#runs.set(job, run);
    afterDeath(shell, () => {
      this.step({ kind: 'exited', job, how: isInherited ? 'unknown' : (shell.end?.how ?? ''), hasRest: work.isAlive });
      // Without a supervisor, nothing tells a killed shell from one that has left its work in the background.
      if (isInherited && tasks[run.task] && !job.run?.isStopping) work.kill();
      afterDeath(work, () => this.#runs.delete(job) && this.step({ kind: 'gone', job }));
    });
  }
}

/** What is wrong with the jobs that run all the time, once the cluster is at rest; or null. */
export function findJobsUnrest(
  { jobs, disk }: OperationsWorld,
  { jobs: { machine } }: OperationsSupervisor,
): string | null {
  const [main] = disk.desired.versions;
  const wanted = machine.stored.jobs.filter((job) => job.isListed && !job.isDrained).map(({ line }) => taskOf(line));
  for (const task of ['mail', 'queue'] as const) {
    const run = jobs.runs.find((one) => one.task === task && one.work.isAlive);
    if (wanted.includes(task) !== (run !== undefined)) return `${task} ${run ? 'runs unwanted' : 'does not run'}`;
    if (run !== undefined && (run.version.name !== main.name || run.version.folder !== main.folder))
      return `${task} runs the code of ${run.version.name} in ${run.version.folder}`;
  }
  return null;
}

/** Call before a worker is started. Its app may migrate the database, under a job of the old version. */
export function findOldJob({ jobs, disk }: OperationsWorld, version: AppVersion): string | null {
  const old = jobs.runs.find((run) => !tasks[run.task] && run.work.isAlive && run.version.name !== version.name);
  const { rollout } = disk.desired;
  const isDeploy = rollout?.kind === 'stop-first' && rollout.to === version.name;
  return isDeploy && old
    ? `${version.name} starts on the only node while ${old.task} of ${old.version.name} runs`
    : null;
}
