import { type CertificateValidity, LimpetError } from '@limpet/core';
import { pollUntil } from '../base/waiting.ts';
import { LimitRefusals } from '../metrics/findings.ts';
import { ServedCertificates } from '../metrics/served-certificates.ts';
import { RestartPolicy } from '../rules/operations/back-off.ts';
import type { OutputFile } from '../run-directory/output.ts';
import { BalancerWatch, balancerStartMs } from './balancer-watch.ts';
import { portError } from './bind-port.ts';
import { formatExit } from './death-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import { balancerLaunch } from './launch-specs.ts';
import type { PublicPort } from './public-port.ts';
import { killProcesses, type RunningChild, stopProcesses } from './running-child.ts';
import { findErrorLine } from './start-output.ts';

/** The supervisor's state of one balancer, across its restarts. */
export interface BalancerSlot {
  readonly name: string;
  readonly output: OutputFile;
  readonly restarts: RestartPolicy;
  startTimer?: NodeJS.Timeout;
  incarnation: number;
  readyAt: number | null;
  /** The failure that it has reported. */
  failure: { readonly code: string; readonly message: string } | null;
  running: RunningChild | null;
  /** Those that its running process serves. */
  certificates?: readonly CertificateValidity[] | undefined;
  /** Of the last process. */
  watch?: BalancerWatch;
}

const emptySlot = ({ name, output, restarts }: Pick<BalancerSlot, 'name' | 'output' | 'restarts'>): BalancerSlot => ({
  ...{ name, output, restarts },
  ...{ incarnation: 0, readyAt: null, failure: null, running: null },
});

/** Starts the balancers, and starts them again when they die: they hold no state, and the listening socket outlives them. */
export class Balancers {
  readonly refusals = new LimitRefusals();
  readonly slots: BalancerSlot[] = [];
  readonly certificates = new ServedCertificates(this.slots);
  readonly #environment: ProcessEnvironment;
  readonly #port: PublicPort;
  readonly #onGivenUp: (error: LimpetError) => void;
  /** Balancers that share a name with one in `slots`: its successor until that accepts, or the one that it has replaced. None is restarted. */
  readonly #doubles = new Set<BalancerSlot>();
  /** The first error that a balancer has printed since the last successor was started. */
  #error: string | null = null;
  #isStopping = false;
  /** The balancers may end by themselves, which is no failure. */
  #mayEnd = false;

  /** `onGivenUp`: a balancer has never worked, and is not started again. */
  constructor(environment: ProcessEnvironment, port: PublicPort, onGivenUp: (error: LimpetError) => void) {
    this.#environment = environment;
    this.#port = port;
    this.#onGivenUp = onGivenUp;
    for (let number = 1; number <= environment.options.balancers; number++) this.#add(`b${number}`);
  }

  #add(name: string): BalancerSlot {
    const output = this.#environment.openOutput(name, (line) => {
      this.#error ??= findErrorLine([line]);
      this.#environment.emit({ kind: 'output', node: name, line });
    });
    const slot = emptySlot({ name, output, restarts: new RestartPolicy() });
    this.slots.push(slot);
    return slot;
  }

  get #all(): readonly BalancerSlot[] {
    return [...this.slots, ...this.#doubles];
  }

  get processes(): readonly RunningChild[] {
    return this.#all.flatMap(({ running }) => running ?? []);
  }

  /** Whether two processes have the name of one balancer. */
  get isReplacing(): boolean {
    return this.#doubles.size > 0;
  }

  /** Inherited balancers above the configured number. They are stopped and not restarted. */
  get surplus(): readonly RunningChild[] {
    return this.slots.slice(this.#environment.options.balancers).flatMap(({ running }) => running ?? []);
  }

  /** The balancer's slot, if this incarnation runs in it. */
  find(name: string, incarnation: number): BalancerSlot | undefined {
    return this.#all.find((slot) => slot.name === name && slot.running?.incarnation === incarnation);
  }

  /** Starts the balancers that do not run. */
  startAll(): void {
    for (const slot of this.slots) if (slot.running === null) void this.#start(slot);
  }

  /** Takes over a balancer that an earlier supervisor has started. It says itself that it is ready. Of two with one name, give the newer first. */
  inherit(running: RunningChild): void {
    const slot = this.slots.find(({ name }) => name === running.entry.name) ?? this.#add(running.entry.name);
    // A balancer has run in this cluster, so failed starts are retried instead of failing the cluster.
    for (const { restarts } of this.slots) restarts.everReady = true;
    if (slot.running === null) this.#attach(slot, running);
    else {
      const replaced = emptySlot(slot);
      this.#attach(replaced, running);
      this.#dismiss(replaced);
    }
  }

  /**
   * Starts a successor beside the balancer, and tells that to finish its requests once the successor accepts. Resolves then with null. If
   * the successor does not start, it resolves with the reason, and the balancer goes on as before.
   */
  async replace(slot: BalancerSlot): Promise<string | null> {
    const successor = emptySlot(slot);
    this.#doubles.add(successor);
    this.#error = null;
    await this.#start(successor);
    await pollUntil(() => successor.readyAt !== null || successor.running === null, balancerStartMs);
    const { running, readyAt, failure } = successor;
    this.#doubles.delete(successor);
    if (running !== null && readyAt !== null) {
      this.slots[this.slots.indexOf(slot)] = successor;
      this.#dismiss(slot);
      return null;
    }
    if (running === null) return this.#error ?? failure?.message ?? 'the cluster is stopping';
    await killProcesses([running]);
    return `it did not accept connections within ${balancerStartMs / 1_000} s`;
  }

  #dismiss(slot: BalancerSlot): void {
    clearTimeout(slot.startTimer);
    if (slot.running === null) return;
    this.#doubles.add(slot);
    void stopProcesses(this.#environment, [slot.running], this.#environment.options.stopMs);
  }

  /** Reopens the access log after a rotation. */
  reopenLogs(): void {
    // A balancer that is not ready has no log open and no handler yet, so SIGUSR1 would start its debugger.
    for (const { running, readyAt } of this.#all) if (readyAt !== null) running?.kill('SIGUSR1');
  }

  /** No balancer that ends during `act` is restarted meanwhile. Unless `act` resolves with true, they are started afterwards. */
  async whileEnding(act: () => Promise<boolean>): Promise<boolean> {
    this.#mayEnd = true;
    let isFinal = false;
    try {
      isFinal = await act();
      return isFinal;
    } finally {
      this.#mayEnd = false;
      if (!isFinal) this.startAll();
    }
  }

  stopStarting(): void {
    this.#isStopping = true;
    for (const { startTimer } of this.slots) clearTimeout(startTimer);
  }

  async #start(slot: BalancerSlot): Promise<void> {
    if (this.#isStopping) return;
    clearTimeout(slot.startTimer);
    slot.incarnation = this.#environment.table.nextIncarnation(slot.name);
    slot.restarts.countStart(performance.now());
    const { name, incarnation, output } = slot;
    const started = await this.#port.start(
      balancerLaunch(this.#environment, 'balancer', name, incarnation, output.lend()),
    );
    if (typeof started === 'string') this.#restart(slot, started);
    else this.#attach(slot, started);
  }

  #attach(slot: BalancerSlot, running: RunningChild): void {
    slot.incarnation = running.incarnation;
    slot.running = running;
    const watch = new BalancerWatch(this.#environment, running);
    slot.watch = watch;
    running.onDeath((status) => {
      const how = watch.hung === null ? formatExit(status) : `killed for hanging: ${watch.hung}`;
      slot.running = null;
      slot.certificates = undefined;
      slot.output.finish();
      if (this.#mayEnd) {
        slot.readyAt = null;
        return;
      }
      if (!this.#isStopping && slot.readyAt !== null && this.slots.includes(slot)) {
        this.#environment.emit({ kind: 'balancer-died', balancer: slot.name, how });
      }
      this.#restart(slot, slot.failure?.message ?? `it ended (${how})`);
    });
  }

  #restart(slot: BalancerSlot, reason: string): void {
    if (!this.slots.includes(slot)) {
      slot.failure ??= { code: 'ERROR', message: reason };
      this.#doubles.delete(slot);
      return;
    }
    if (this.#isStopping) return;
    const { options, outputs } = this.#environment;
    const { name, restarts } = slot;
    if (this.slots.indexOf(slot) >= options.balancers) {
      this.slots.splice(this.slots.indexOf(slot), 1);
      outputs.remove(slot.output);
      return;
    }
    restarts.failures += 1;
    const decision = restarts.decide(slot.readyAt, performance.now());
    slot.readyAt = null;
    // Retrying is pointless if the port is in use.
    if (!restarts.everReady && slot.failure?.code === 'EADDRINUSE') {
      this.#onGivenUp(portError('EADDRINUSE', options.host, this.#port.number, '--port'));
    } else if (decision.kind === 'giveUp') {
      this.#onGivenUp(new LimpetError('LIMPET_BALANCER_FAILED', { name, reason, log: this.#environment.logOf(name) }));
    } else if (decision.delayMs === 0) void this.#start(slot);
    else slot.startTimer = setTimeout(() => void this.#start(slot), decision.delayMs);
  }
}
