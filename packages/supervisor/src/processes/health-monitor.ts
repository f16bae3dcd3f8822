import { readdir, readFile, readlink } from 'node:fs/promises';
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
import { idleTurnMs } from '@limpet/transport';
import type { ControlPeer } from '../base/control-server.ts';
import { isStopped } from '../base/proc.ts';
import type { ProcessEnvironment } from './environment.ts';
import type { WorkerProcess } from './slot.ts';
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

  /** A member is suspect, or has missed even the heartbeats of an idle cluster. */
  get hasDoubts(): boolean {
    const now = performance.now();
    return this.#machine.suspects(now).length > 0 || this.#machine.silent(now - 1.5 * idleTurnMs).length > 0;
  }

  /** Call when an idle cluster wakes. */
  resume(): void {
    this.#tickedAt = performance.now();
    this.step({ kind: 'resume' });
  }

  /** Call every `beatMs`. */
  tick(): void {
    if (this.#environment.pace.isIdle) return;
    const now = performance.now();
    // After a pause of this process, the timer fires before waiting heartbeats are read. The machine must allow for that.
    const lagMs = now - this.#tickedAt - beatMs;
    this.#tickedAt = now;
    this.step({ kind: 'tick', lagMs });
    for (const { node, incarnation } of this.#machine.silent(now)) void this.#observe(node, incarnation);
  }

  async #observe(node: NodeId, incarnation: number): Promise<void> {
    const worker = this.#workers.find(node, incarnation);
    if (worker === null || performance.now() < (this.#observeAt.get(worker) ?? 0)) return;
    this.#observeAt.set(worker, Number.POSITIVE_INFINITY);
    const { pid } = worker.running;
    const stopped = await isStopped(pid);
    // Reading the socket table is slow on a busy machine, and a debugger does not protect a stopped process.
    const inspected = !stopped && (await isListening(pid, worker.debuggerPort ?? debuggerPortDefault));
    this.step({ kind: 'observed', node, incarnation, isStopped: stopped, inspected });
    this.#observeAt.set(worker, performance.now() + observeMs);
  }

  step(event: HealthEvent): void {
    if (event.kind === 'view') this.#ring = event.view.ring;
    const effects = this.#machine.step(event, performance.now());
    for (const effect of effects) this.#perform(effect);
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
  killIfHung(worker: WorkerProcess): void {
    const suspect = this.#machine.suspects(performance.now()).find(({ node }) => node === worker.slot.id);
    if (suspect !== undefined && suspect.silentMs >= confirmMs && worker.hung === null)
      this.#kill({ ...suspect, kind: 'kill' }, 'a restart has to replace it');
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
    return `. No other node serves, so health checks get 503. limpet restart ${node} replaces it`;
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
    return `${silence(suspect.clock, suspect.silentMs)}${suspect.inspected ? ', a debugger is open' : ''}`;
  }

  #perform(effect: HealthEffect): void {
    const { node } = effect;
    switch (effect.kind) {
      case 'suspect':
        this.#report(
          effect,
          `${node} is suspect, it gets no new sessions: ${silence(effect.clock, effect.silentMs)}${this.#describeOutage(node)}`,
        );
        return;
      case 'cleared':
        this.#report(effect, `${node} is healthy again`);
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
    : 'a stopped process is not given the time of --hang-timeout';

const lastRemedy = '. Limpet kills the only node if you start it with --hang-timeout';

const guards: { readonly [guard in KillGuard]: string } = {
  inspector: 'a debugger is open',
  machine: 'several nodes were silent at once, so the machine is slow',
  another: 'another node is being killed',
  last: 'there is no other node',
  custody: 'its sessions have no buddy and would end with it',
};

/** State of a listenState socket in /proc/net/tcp. */
const listenState = '0A';

/**
 * Whether the process listens on the TCP port. SIGUSR1 opens the inspector even while the app's loop is blocked, and
 * then no JavaScript of that loop can say so; the kernel can. False where there is no /proc.
 */
export async function isListening(pid: number, port: number): Promise<boolean> {
  try {
    const inodes = new Set<string>();
    for (const table of ['tcp', 'tcp6']) {
      for (const inode of inodesOf(await readFile(`/proc/${pid}/net/${table}`, 'latin1').catch(() => ''), port)) {
        inodes.add(`socket:[${inode}]`);
      }
    }
    if (inodes.size === 0) return false;
    for (const fd of await readdir(`/proc/${pid}/fd`)) {
      const target = await readlink(`/proc/${pid}/fd/${fd}`).catch(() => '');
      if (inodes.has(target)) return true;
    }
    return false;
  } catch {
    return false;
  }
}

/** The sockets of any process that listen on the port: fields 2 (address:port in hex), 4 (state) and 10 (inode). */
export function inodesOf(table: string, port: number): readonly string[] {
  const suffix = `:${port.toString(16).toUpperCase().padStart(4, '0')}`;
  return table.split('\n').flatMap((line) => {
    const fields = line.trim().split(/\s+/);
    return fields[3] === listenState && fields[1]?.endsWith(suffix) === true && fields[9] !== undefined
      ? [fields[9]]
      : [];
  });
}
