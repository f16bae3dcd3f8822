import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { closeSync, mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { packageFiles } from '@limpet/cli-base/package-files';
import { LimpetError } from '@limpet/core';
import { askCluster, type Status, stopOrphans } from '@limpet/supervisor';
import { waitUntil } from './closed-loop.ts';
import { endpointVariable } from './endpoint.ts';

export interface AppPlan {
  readonly app: string;
  /** Further flags of `limpet start`. */
  readonly flags: readonly string[];
  readonly appArguments: readonly string[];
}

export interface ClusterPlan extends AppPlan {
  readonly endpoint: string;
}

const readyMs = 60_000;
/** After a fault every node must be back, and the view settled, within this. */
const settledMs = 60_000;
/** Interval for polling the status. */
const pollMs = 30;
const statusMs = 5_000;
/** Long enough for a rolling restart of many nodes. */
const commandMs = 180_000;
/** How much of the supervisor's output is shown if it fails to start. */
const tailBytes = 2_000;

/** Runs `limpet start` as a child process, so that the drill can kill the supervisor too. */
export class DrillCluster {
  readonly #plan: ClusterPlan;
  readonly #folder = mkdtempSync(join(tmpdir(), 'limpet-drill-'));
  #supervisor: ChildProcess | null = null;
  #status: Status | null = null;

  constructor(plan: ClusterPlan) {
    this.#plan = plan;
  }

  get runDir(): string {
    return join(this.#folder, 'run');
  }

  get app(): string {
    return this.#plan.app;
  }

  get url(): string {
    return this.#status?.url ?? '';
  }

  /** The first call starts the cluster. Later calls start a supervisor that inherits the running processes. */
  async start(): Promise<Status> {
    const { app, flags, appArguments, endpoint } = this.#plan;
    const log = openSync(join(this.#folder, 'supervisor.log'), 'a', 0o600);
    const places = ['--port', '0', '--admin-port', '0', '--run-dir', this.runDir, '--log', 'json'];
    // The configuration file may list jobs, which would work on the owner's real data.
    const noJobs = ['--job', ''];
    const tail = appArguments.length > 0 ? ['--', ...appArguments] : [];
    const child = spawn(
      process.execPath,
      [packageFiles.command, 'start', app, ...flags, ...noJobs, ...places, ...tail],
      {
        // A separate process group keeps Ctrl-C for the drill, which then stops the cluster.
        detached: true,
        env: { ...process.env, [endpointVariable]: endpoint },
        stdio: ['ignore', log, log],
      },
    );
    closeSync(log);
    this.#supervisor = child;
    const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
    const isReady = async (): Promise<boolean> => {
      const status = await askCluster(this.runDir, 'status', null).catch(() => null);
      this.#status = status ?? this.#status;
      return status !== null && status.supervisor.pid === child.pid && isSettled(status);
    };
    const isOver = await waitUntil(() => hasEnded() || isReady(), readyMs);
    if (isOver && !hasEnded() && this.#status !== null) return this.#status;
    throw new LimpetError('LIMPET_DRILL', { why: `the cluster did not start:\n${this.#tail()}` });
  }

  async status(): Promise<Status> {
    const response = await fetch(new URL('/api/status', this.#status?.admin.url), {
      signal: AbortSignal.timeout(statusMs),
    });
    return (await response.json()) as Status;
  }

  /** Waits until the pids in `gone` are replaced, all processes are back and the view is settled. Rejects with LIMPET_DRILL. */
  async settled(gone: readonly number[]): Promise<Status> {
    const endsAt = performance.now() + settledMs;
    let last: unknown = null;
    while (performance.now() < endsAt) {
      try {
        const status = await this.status();
        last = status;
        const pids = [...status.nodes, ...status.balancers].map(({ pid }) => pid);
        if (isSettled(status) && !gone.some((pid) => pids.includes(pid))) return status;
      } catch (error) {
        last = String(error);
      }
      await sleep(pollMs);
    }
    throw new LimpetError('LIMPET_DRILL', {
      why: `the cluster has not settled within ${settledMs / 1000} s: ${JSON.stringify(last)}`,
    });
  }

  /** Runs a limpet command on this cluster and waits for it. Rejects with LIMPET_DRILL if it fails. */
  async command(words: readonly string[]): Promise<void> {
    const { code, text } = await run([...words, '--run-dir', this.runDir]);
    if (code !== 0)
      throw new LimpetError('LIMPET_DRILL', { why: `limpet ${words.join(' ')} failed (${code}): ${text}` });
  }

  /** Kills the supervisor, and nothing else. */
  async killSupervisor(): Promise<void> {
    const child = this.#supervisor;
    if (child === null) return;
    const ended = new Promise((resolve) => child.once('exit', resolve));
    child.kill('SIGKILL');
    await ended;
  }

  /** Stops the cluster, by force if a normal stop fails, and removes the run directory. */
  async stop(): Promise<void> {
    try {
      await askCluster(this.runDir, 'stop', null);
    } catch {
      this.#supervisor?.kill('SIGKILL');
      await stopOrphans(this.runDir);
    }
    rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }

  /** The supervisor's last log message about the node's health. */
  lastHealthMessage(node: string): string {
    const lines = this.#log().split('\n').reverse();
    const line = lines.find((text) => text.includes('"event":"health"') && text.includes(`"node":"${node}"`));
    return line === undefined ? 'no message was logged' : (JSON.parse(line) as { readonly msg: string }).msg;
  }

  #tail(): string {
    return this.#log().slice(-tailBytes);
  }

  #log(): string {
    return readFileSync(join(this.#folder, 'supervisor.log'), 'utf8');
  }
}

function run(args: readonly string[]): Promise<{ readonly code: number; readonly text: string }> {
  return new Promise((resolve) => {
    const child = execFile(
      process.execPath,
      [packageFiles.command, ...args],
      { timeout: commandMs },
      (_, stdout, stderr) => resolve({ code: child.exitCode ?? 1, text: `${stdout}${stderr}`.slice(-tailBytes) }),
    );
  });
}

const isSettled = ({ settled, nodes, balancers }: Status): boolean =>
  settled &&
  nodes.every(({ health, mode }) => health === 'alive' && mode === 'ready') &&
  balancers.every(({ health }) => health === 'alive');
