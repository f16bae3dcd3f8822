import { failureTime, messageOf } from '@limpet/core';
import { identityOf } from '../run-directory/find-orphans.ts';
import type { OutputFile } from '../run-directory/output.ts';
import { type BoundPorts, bindPorts, type Ports, urlOf } from './bind-port.ts';
import type { ProcessEnvironment } from './environment.ts';
import { balancerLaunch } from './launch-specs.ts';
import { type LaunchSpec, RunningChild } from './running-child.ts';

/** How long a balancer may take to start another one before the next is asked. Starting a process takes some 10 ms. */
const spawnMs = failureTime(2_000);
/** Exponential back-off for restarts of the port holder. */
const holdAgainMsMin = 100;
const holdAgainMsMax = 10_000;
/** The name of the process that keeps the port open, in the process table and on its output file. */
const holderName = 'holder';

/** The process, or why it could not be started. */
type SpawnResult = RunningChild | string;

/**
 * The port that clients connect to, and how a process gets its listening socket. The supervisor that bound it gives it to each balancer
 * itself. One that has inherited a cluster does not have it: a living balancer starts the next one, and a holder keeps the socket open
 * meanwhile, so that no client is refused if the only balancer dies.
 */
export class PublicPort {
  holder: RunningChild | null = null;
  readonly #ports: Ports;
  readonly #environment: ProcessEnvironment;
  #listeners: BoundPorts | null;
  #binding: Promise<BoundPorts> | null = null;
  #output: OutputFile | null = null;
  #isHolderStarting = false;
  #holdAgainMs = holdAgainMsMin;
  #isClosed = false;
  readonly #starting = new Set<Promise<unknown>>();

  /** `listeners` is null after a reattachment, when only inherited processes have the sockets. */
  constructor(environment: ProcessEnvironment, listeners: BoundPorts | null, ports: Ports) {
    this.#environment = environment;
    this.#listeners = listeners;
    this.#ports = ports;
  }

  get number(): number {
    return this.#ports.clients;
  }

  /** Where clients connect. */
  get url(): string {
    const { host, tls } = this.#environment.options;
    return urlOf(host, this.#ports.clients, tls.length > 0 ? 'https' : 'http');
  }

  /** The URL that redirects plain HTTP to HTTPS, or null. */
  get redirectUrl(): string | null {
    const { redirect } = this.#ports;
    return redirect === null ? null : urlOf(this.#environment.options.host, redirect);
  }

  /** Starts a process with the listening sockets as its descriptors 3 and up. */
  start(spec: LaunchSpec): Promise<SpawnResult> {
    return this.#track(this.#start(spec).catch(messageOf));
  }

  #track<Result>(started: Promise<Result>): Promise<Result> {
    this.#starting.add(started);
    void started.finally(() => this.#starting.delete(started));
    return started;
  }

  async #start(spec: LaunchSpec): Promise<SpawnResult> {
    const started = this.#listeners === null ? await this.#startElsewhere(spec) : null;
    if (started !== null) return started;
    const listeners = this.#listeners ?? (await this.#bind());
    const launched = RunningChild.launch(this.#environment, spec, listeners.fds);
    listeners.restoreNonBlocking();
    return launched;
  }

  /** Binds the port again when no process has the socket any more. Concurrent starts share the result. */
  async #bind(): Promise<BoundPorts> {
    this.#binding ??= bindPorts(this.#environment.options.host, this.#ports).finally(() => {
      this.#binding = null;
    });
    this.#listeners = await this.#binding;
    if (this.#isClosed) this.#listeners.close();
    return this.#listeners;
  }

  /** Null if no process that has the socket responds. */
  async #startElsewhere({ name, role, incarnation, argv, cwd, env }: LaunchSpec): Promise<SpawnResult | null> {
    const { control } = this.#environment;
    const given = Object.entries(env).filter((pair): pair is [string, string] => pair[1] !== undefined);
    const log = this.#environment.logOf(name);
    const program = { file: process.execPath, argv, cwd, env: Object.fromEntries(given), log };
    for (const peer of [...control.of('holder'), ...control.of('balancer')]) {
      const reply = await control.ask(peer, { kind: 'spawn', program }, spawnMs);
      if (reply === null) continue;
      if (reply.pid === null) return reply.why;
      const found = identityOf(reply.pid)?.entry;
      const isRequested = found?.name === name && found.incarnation === incarnation && found.role === role;
      const entry = { name, role, incarnation, pid: reply.pid, startTime: null };
      return (isRequested && RunningChild.inherit(this.#environment, entry)) || 'it ended at once';
    }
    return null;
  }

  /** Kills a process whose start was reported after the timeout. */
  killLate(pid: number): void {
    const late = identityOf(pid);
    if (late?.sockets !== this.#environment.sockets) return;
    RunningChild.inherit(this.#environment, { ...late.entry, pid, startTime: null })?.kill('SIGKILL');
  }

  /** Makes the process the holder, and replaces it when it dies. */
  attachHolder(holder: RunningChild): void {
    const since = performance.now();
    this.holder = holder;
    holder.onDeath(() => {
      if (performance.now() - since >= holdAgainMsMax) this.#holdAgainMs = holdAgainMsMin;
      this.holder = null;
      this.#holdLater();
    });
  }

  /** Starts a port holder, unless one runs or this process has the socket. */
  async hold(): Promise<void> {
    if (this.#isClosed || this.#isHolderStarting || this.#listeners !== null || this.holder !== null) return;
    const { table, warn } = this.#environment;
    this.#isHolderStarting = true;
    this.#output ??= this.#environment.openOutput(holderName, (line) => warn(`${holderName}: ${line}`));
    const incarnation = table.nextIncarnation(holderName);
    const spec = balancerLaunch(this.#environment, 'holder', holderName, incarnation, this.#output.lend());
    const started = await this.#track(this.#startElsewhere(spec));
    this.#isHolderStarting = false;
    if (started instanceof RunningChild) return this.attachHolder(started);
    if (started !== null) {
      warn(
        `only the balancers keep port ${this.number} open, because the helper process that should keep it open did not start: ${started}`,
      );
    }
    this.#holdLater();
  }

  #holdLater(): void {
    if (this.#isClosed) return;
    setTimeout(() => void this.hold(), this.#holdAgainMs).unref();
    this.#holdAgainMs = Math.min(2 * this.#holdAgainMs, holdAgainMsMax);
  }

  /** The holder, where there is one: it ends before the balancers close the port. */
  get processes(): readonly RunningChild[] {
    return this.holder === null ? [] : [this.holder];
  }

  /** Gives the socket up; resolves when nothing is being started on it any more. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.#listeners?.close();
    await Promise.all(this.#starting);
  }
}
