import { hasSessionLog } from '@limpet/config';
import {
  beatMs,
  confirmMs,
  type HealthEffect,
  type HealthEvent,
  HealthMachine,
  type KillGuard,
  type NodeId,
  type SilenceCause,
  unreachable,
} from '@limpet/core';
import { isStopped, quietTurnMs } from '@limpet/system';
import type { ControlPeer } from '../base/control-server.ts';
import { type Activity, findActivity } from './blocked-worker.ts';
import type { ProcessEnvironment } from './environment.ts';
import type { WorkerProcess } from './worker-process.ts';
import type { Workers } from './workers.ts';

/** How often the process of a silent member is inspected, in milliseconds. */
const observeMs = 250;
/** Node's default. */
const debuggerPortDefault = 9229;

/** Feeds heartbeats to `HealthMachine`, which has the rules, and performs its effects: kills, and messages to the balancers. */
export class HealthMonitor {
  readonly #machine: HealthMachine;
  readonly #environment: ProcessEnvironment;
  readonly #workers: Workers;
  #tickedAt = performance.now();
  #ring: readonly NodeId[] = [];
  /** When each process may be inspected again. */
  readonly #observeAt = new WeakMap<WorkerProcess, number>();
  /** The running inspections of silent workers whose debugger is open. */
  readonly #debuggerChecks = new WeakMap<WorkerProcess, Promise<void>>();
  /** What each process did when it was last inspected. */
  readonly #activities = new WeakMap<WorkerProcess, Activity | null>();

  constructor(environment: ProcessEnvironment, workers: Workers) {
    const { options } = environment;
    this.#environment = environment;
    this.#workers = workers;
    this.#machine = new HealthMachine({
      hangKillMs: options.hangKillMs,
      isHolding: hasSessionLog(options),
      killsLast: options.hasHangTimeout,
    });
  }

  /** A member is suspect, or has missed even the heartbeats of a quiet cluster. */
  get hasDoubts(): boolean {
    const now = performance.now();
    return this.#machine.suspects(now).length > 0 || this.#machine.silent(now - 1.5 * quietTurnMs).length > 0;
  }

  /** Call when a quiet cluster wakes. */
  resume(): void {
    this.#tickedAt = performance.now();
    this.step({ kind: 'resume' });
  }

  /** Call every `beatMs`. */
  tick(): void {
    if (this.#environment.pace.isQuiet) return;
    const now = performance.now();
    // After a pause of this process, the timer fires before waiting heartbeats are read. The machine must allow for that.
    const lagMs = now - this.#tickedAt - beatMs;
    this.#tickedAt = now;
    // A worker that has ended as planned is silent while its children end.
    for (const { node, incarnation } of this.#machine.silent(now))
      if (this.#workers.find(node, incarnation)?.running.dead) this.step({ kind: 'left', node, incarnation });
    this.step({ kind: 'tick', lagMs });
    for (const { node, incarnation, inspected } of this.#machine.silent(now)) {
      const worker = this.#workers.find(node, incarnation);
      if (worker === null || now < (this.#observeAt.get(worker) ?? 0)) continue;
      const check = this.#observe(worker).then(() => void this.#debuggerChecks.delete(worker));
      if (inspected) this.#debuggerChecks.set(worker, check);
    }
  }

  async #observe(worker: WorkerProcess): Promise<void> {
    const [node, incarnation] = [worker.slot.id, worker.incarnation];
    this.#observeAt.set(worker, Number.POSITIVE_INFINITY);
    const { pid } = worker.running;
    const stopped = await isStopped(pid);
    // Reading the socket table is slow on a busy machine, and a debugger does not protect a stopped process.
    const activity = stopped ? null : await findActivity(pid, worker.debuggerPort ?? debuggerPortDefault);
    this.#activities.set(worker, activity);
    const writesSnapshot = activity === 'snapshot';
    const inspected = activity !== null && !writesSnapshot;
    this.step({ kind: 'observed', node, incarnation, isStopped: stopped, inspected, writesSnapshot });
    this.#observeAt.set(worker, performance.now() + observeMs);
  }

  step(event: HealthEvent): void {
    if (event.kind === 'view') this.#ring = event.view.ring;
    const effects = this.#machine.step(event, performance.now());
    for (const effect of effects) {
      // On a busy machine the kernel may not have told yet whether a debugger holds the worker. The line about it waits for that.
      const worker = this.#workers.find(effect.node, effect.incarnation);
      const check = effect.kind === 'kill' || worker === null ? undefined : this.#debuggerChecks.get(worker);
      if (worker === null || check === undefined) this.#perform(effect);
      else void check.then(() => isEnding(worker) || this.#perform(effect));
    }
    if (effects.some(({ kind }) => kind === 'suspect' || kind === 'cleared')) {
      for (const balancer of this.#environment.control.of('balancer')) this.sendSuspects(balancer);
    }
  }

  /** There are nodes in the ring, and all are suspect, so no request is served. */
  get isEveryNodeSuspect(): boolean {
    const suspects = this.#machine.suspects(performance.now());
    return this.#ring.length > 0 && this.#ring.every((id) => suspects.some(({ node }) => node === id));
  }

  /** For an operator's restart, which a hung worker cannot take part in. A worker that has been silent only briefly may still recover. */
  killIfHung(worker: WorkerProcess, afterMs = confirmMs): void {
    const suspect = this.#machine.suspects(performance.now()).find(({ node }) => node === worker.slot.id);
    if (suspect !== undefined && this.#describeActivity(suspect) !== null) return;
    if (suspect !== undefined && suspect.silentMs >= afterMs && worker.hung === null)
      this.#kill({ ...suspect, kind: 'kill' }, 'a restart has to replace it');
  }

  /** Kills the workers that are due for these restarts and wait at a breakpoint, where they cannot end by themselves. That is no crash. */
  killDebugged(restarts: readonly { readonly node: NodeId; readonly incarnation: number }[]): void {
    for (const suspect of this.#machine.suspects(performance.now())) {
      const worker = this.#workers.find(suspect.node, suspect.incarnation);
      if (worker === null || worker.signalAt !== null || this.#activities.get(worker) !== 'debugger attached') continue;
      if (!restarts.some(({ node, incarnation }) => this.#workers.find(node, incarnation) === worker)) continue;
      worker.signalAt = performance.now();
      this.#report({ ...suspect, kind: 'kill' }, `${suspect.node} waits in the debugger, so the restart kills it`);
      worker.running.kill('SIGKILL');
    }
  }

  /** What a silent worker does if it is known not to hang, for people; otherwise null. */
  #describeActivity({ node, incarnation }: Pick<HealthEffect, 'node' | 'incarnation'>): string | null {
    const worker = this.#workers.find(node, incarnation);
    const activity = worker && this.#activities.get(worker);
    if (activity === 'snapshot') return 'writes a heap snapshot';
    return activity === 'debugger attached' ? 'waits in the debugger' : null;
  }

  #kill(effect: HealthEffect & { readonly kind: 'kill' }, rule: string): void {
    const worker = this.#workers.find(effect.node, effect.incarnation);
    if (worker === null) return;
    const why = silence(effect.clock, effect.silentMs);
    worker.hung = { clock: effect.clock, why };
    this.#report(effect, `${effect.node} is killed for hanging: ${why}, and ${rule}`);
    worker.running.kill('SIGKILL');
  }

  /** What follows for users and the operator if no node is left to serve; otherwise empty. */
  #describeOutage(node: NodeId): string {
    if (!this.isEveryNodeSuspect) return '';
    return `. Nothing is served, so health checks get 503. limpet restart ${node} replaces it`;
  }

  /** Sends a balancer the suspect members. It learns of deaths from the view. */
  sendSuspects(balancer: Pick<ControlPeer, 'send'>): void {
    const members = this.#machine.suspects(performance.now()).map(({ node: id, incarnation }) => ({ id, incarnation }));
    balancer.send({ kind: 'suspects', members });
  }

  /** Why the node is suspect, null when it is not. */
  suspicionOf(node: NodeId): string | null {
    const suspect = this.#machine.suspects(performance.now()).find((other) => other.node === node);
    if (suspect === undefined) return null;
    const activity = this.#describeActivity(suspect);
    if (activity !== null && !suspect.inspected) return `it ${activity}`;
    return `${silence(suspect.clock, suspect.silentMs)}${suspect.inspected ? ', a debugger is open' : ''}`;
  }

  #perform(effect: HealthEffect): void {
    const { node } = effect;
    const activity = this.#describeActivity(effect);
    switch (effect.kind) {
      case 'suspect':
        this.#report(
          effect,
          activity !== null
            ? `${node} ${activity}. Its users wait, and it gets no new sessions until it continues`
            : `${node} is suspect, it gets no new sessions: ${silence(effect.clock, effect.silentMs)}${this.#describeOutage(node)}`,
        );
        return;
      case 'cleared':
        this.#report(effect, `${node} ${activity === null ? 'is healthy' : 'serves'} again`);
        return;
      case 'spared':
        this.#report(
          effect,
          `${node} is not killed, ${guards[effect.guard]}: ${silence(effect.clock, effect.silentMs)}${effect.guard === 'last' && effect.clock === 'loop' ? lastRemedy : ''}`,
        );
        return;
      case 'kill':
        this.#kill(effect, describeHangLimit(effect.clock, this.#environment.options.hangKillMs));
        return;
      default:
        unreachable(effect);
    }
  }

  #report(effect: HealthEffect, message: string): void {
    const { kind: change, node, incarnation } = effect;
    const clock = effect.kind === 'cleared' ? null : effect.clock;
    const silentMs = effect.kind === 'cleared' ? null : Math.round(effect.silentMs);
    const guard = effect.kind === 'spared' ? effect.guard : null;
    this.#environment.emit({ kind: 'health', change, node, incarnation, clock, silentMs, guard, message });
  }
}

/** An inspection of such a worker finds no debugger, so a line that has waited for it would be false. */
const isEnding = ({ signalAt, hung, running }: WorkerProcess): boolean =>
  signalAt !== null || hung !== null || running.dead;

/** For people: `its loop has been blocked for 1.2 s`. */
function silence(clock: SilenceCause, ms: number): string {
  const seconds = `${(ms / 1_000).toFixed(1)} s`;
  return clock === 'process'
    ? `its process has been silent for ${seconds}`
    : `its loop has been blocked for ${seconds}`;
}

/** The rule by which a hung process is killed. */
export const describeHangLimit = (clock: SilenceCause, hangKillMs: number): string =>
  clock === 'loop'
    ? `--hang-timeout allows ${hangKillMs / 1_000} s`
    : '--hang-timeout does not apply to a stopped process';

const lastRemedy = '. Limpet kills the only node if you start it with --hang-timeout';

const guards: { readonly [guard in KillGuard]: string } = {
  inspector: 'a debugger is open',
  snapshot: 'it writes a heap snapshot',
  machine: 'several nodes were silent at once, so the machine is slow',
  another: 'another node is being killed',
  last: 'it is the only node',
  custody: 'its sessions have no buddy and would end with it',
};
