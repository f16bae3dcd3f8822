import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatCommand } from '@limpet/cli-base/line/shell-line';
import { attempt, printable } from '@limpet/core';
import type { JobStatus, Status } from '@limpet/supervisor';
import { serviceError } from '../machine/machine.ts';
import type { Service } from '../records/installed-services.ts';
import { askService, askStatus, parseResult, planCommand } from '../target/run-as-user.ts';

type Say = (line: string) => void;

const waitMinutesMax = 10;
const pollMs = 2_000;
/** The app may have changed its Limpet, so that a command never ends. */
const commandMs = 60_000;

/** Throws LIMPET_SERVICE if the service does not answer. */
export async function readStatus(service: Service): Promise<Status> {
  const output = await askStatus(service, commandMs);
  const status = attempt(() => parseResult(output ?? ''), {});
  if (status.supervisor === undefined)
    throw serviceError(`${service.name} does not answer: see limpet status --service ${service.name}`);
  return status;
}

/**
 * Keeps a service's scheduled jobs from running, so that its restart aborts no run. It uses `limpet drain`, which outlasts the restart. So
 * that no job stays drained if this process is killed, another process undrains them when its input closes.
 */
export class HeldJobs {
  readonly #service: Service;
  readonly #say: Say;
  /** Those that the owner has not drained, as they were before. */
  #held: readonly JobStatus[] = [];
  #undrainer: { readonly child: ChildProcess; readonly exited: Promise<unknown[]> } | undefined;

  constructor(service: Service, say: Say) {
    this.#service = service;
    this.#say = (line) => say(printable(line));
  }

  #format(verb: string, jobs: readonly JobStatus[]): string {
    return jobs.map(({ id }) => formatCommand(['limpet', verb, id, '--service', this.#service.name])).join('; ');
  }

  async #readScheduled(): Promise<readonly JobStatus[]> {
    return ((await readStatus(this.#service)).jobs ?? []).filter(({ schedule }) => schedule !== null);
  }

  /** Resolves when no scheduled job runs, or can start until `release`. Otherwise it releases them, and throws LIMPET_SERVICE. */
  async hold(limitMs = waitMinutesMax * 60_000): Promise<void> {
    const jobs = await this.#readScheduled();
    if (jobs.length === 0) return;
    this.#held = jobs.filter(({ isDrained }) => !isDrained);
    this.#startUndrainer();
    const abort = new AbortController();
    const drains = this.#drain(jobs, abort.signal);
    try {
      await this.#waitForRuns(drains, limitMs);
    } catch (error) {
      abort.abort();
      await drains;
      await this.release();
      throw error;
    }
  }

  #startUndrainer(): void {
    const undrains = this.#held.map(({ id }) => `"$@" undrain ${formatCommand([id])} || code=1`);
    const script = ['read -r line', 'code=0', ...undrains, 'exit $code'].join('\n');
    const { words, env } = planCommand(this.#service, [], ['sh', '-c', script, '-']);
    const [file = '', ...args] = words;
    const child = spawn(file, args, { cwd: '/', env, detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    child.stdin.on('error', () => {});
    this.#undrainer = { child, exited: once(child, 'exit').catch(() => []) };
  }

  /** A drain returns when the job's run has ended. The idle jobs take turns, because each command is a process. */
  async #drain(jobs: readonly JobStatus[], signal: AbortSignal): Promise<void> {
    const drain = ({ id }: JobStatus) => askService(this.#service, ['drain', id], { signal });
    const ofRunning = jobs.filter(({ pid }) => pid !== null).map(drain);
    for (const job of jobs) if (job.pid === null && !signal.aborted) await drain(job);
    await Promise.all(ofRunning);
  }

  async #waitForRuns(drains: Promise<void>, limitMs: number): Promise<void> {
    const { name } = this.#service;
    const untilMs = performance.now() + limitMs;
    const announced = new Set<string>();
    for (;;) {
      const areDone = await Promise.race([drains.then(() => true), sleep(pollMs, false, { ref: false })]);
      const busy = (await this.#readScheduled()).filter(({ pid, isDrained }) => pid !== null || !isDrained);
      if (busy.length === 0) return;
      const running = busy.filter(({ pid }) => pid !== null);
      for (const job of running.filter(({ id }) => !announced.has(id))) {
        announced.add(job.id);
        this.#say(
          `${name} has to restart, so this waits up to ${waitMinutesMax} minutes for the run of its job ${job.id}, and no new run starts. To abort that run: ${this.#format('kill', [job])}`,
        );
      }
      if (!areDone && performance.now() < untilMs) continue;
      const problem =
        running.length === 0 || areDone
          ? `its scheduled jobs could not be paused. Run ${this.#format('drain', busy)}, and then the install again`
          : `that would abort the run of ${running.map(({ id }) => id).join(', ')}. Run the install again later, or first: ${this.#format('kill', running)}`;
      throw serviceError(`${printable(`${name} has to restart, but ${problem}`)}\nNothing was changed.`);
    }
  }

  /** Lets the jobs run again. It never throws. */
  async release(): Promise<void> {
    if (this.#undrainer === undefined) return;
    const { child, exited } = this.#undrainer;
    this.#undrainer = undefined;
    child.stdin?.end();
    const [code] = await Promise.race([exited, sleep(commandMs, [], { ref: false })]);
    if (code !== 0)
      this.#say(
        `warning: jobs of ${this.#service.name} may still be drained. Run: ${this.#format('undrain', this.#held)}`,
      );
    const skipped = this.#held.filter(({ nextRunAtMs }) => nextRunAtMs !== null && nextRunAtMs <= Date.now());
    if (skipped.length > 0)
      this.#say(
        `warning: a scheduled run was skipped meanwhile. To make up for it, run: ${this.#format('restart', skipped)}`,
      );
  }
}
