import { type ProcessUsage, spareForStart } from '@limpet/core';
import { availableProcessors, createIdleClock } from '@limpet/transport';

/** The kernel counts idle time in hundredths of a second, so a shorter measurement would mostly show that rounding. */
const measureMs = 180;
/** A process that has not reported for this long has ended or hangs. */
const reportLifeMs = 2_500;
/** The time constant of the usual wait. */
const usualWindowMs = 2_000;
/** A wait is longer than usual from this multiple of the usual wait on, but never below `shortWaitMs`. */
const [usualFactor, shortWaitMs] = [1.5, 2.5];
/** From this time after a death on, all processes have reported how long requests have waited since. */
const reportedAfterMs = 1_000;
/** A start waits for room at most this long. */
export const startWaitMsMax = 8_000;

/** `queued`: an operator has asked for the worker. */
export type StartCause = 'death' | 'queued';

export interface ClusterCondition {
  /** So many requests come that a new worker gets its users in steps. */
  readonly isBusy: boolean;
  /** No node is missing and no users move, so the present wait is the usual one. */
  readonly isSteady: boolean;
  /** An overload or a crowd keeps requests waiting in a node's queue. */
  readonly isOverloaded: boolean;
}

interface ProcessLoad {
  readonly atMs: number;
  readonly cpuMs: number;
  /** The processors that it used between its last two reports. */
  readonly cpu: number;
  readonly waitMs: number;
}

export interface MachineProcessors {
  /** The processors that the cluster may use, which a container can limit. */
  readonly processors: number;
  /** The processor time that the cluster could have had so far, and that nobody has used. */
  readIdleMs(): number;
}

const thisMachine: MachineProcessors = {
  processors: availableProcessors(),
  readIdleMs: createIdleClock(),
};

/** Measures whether a cluster has room for work that no request waits for: the start of a worker, and the move of users to its cold code. */
export class SpareCapacity {
  readonly #machine: MachineProcessors;
  readonly #loads = new Map<string, ProcessLoad>();
  #idle = { count: 0, idleMs: 0, atMs: Number.NEGATIVE_INFINITY };
  #usual = { waitMs: 0, atMs: Number.NEGATIVE_INFINITY };
  #isBusy = false;
  #isOverloaded = false;

  constructor(machine = thisMachine) {
    this.#machine = machine;
  }

  /** Takes the report of a worker or balancer. */
  record(
    name: string,
    { cpuMs, waitMs = 0 }: ProcessUsage,
    { isBusy, isSteady, isOverloaded }: ClusterCondition,
    nowMs: number,
  ): void {
    this.#isBusy = isBusy;
    this.#isOverloaded = isOverloaded;
    const last = this.#loads.get(name);
    if (last !== undefined && nowMs - last.atMs < measureMs) return;
    // The next process of a node counts from 0 again.
    const cpu = last === undefined ? 0 : Math.max(0, cpuMs - last.cpuMs) / (nowMs - last.atMs);
    this.#loads.set(name, { atMs: nowMs, cpuMs, cpu, waitMs });
    for (const [other, { atMs }] of this.#loads) if (nowMs - atMs > reportLifeMs) this.#loads.delete(other);
    const kept = isSteady ? Math.exp((this.#usual.atMs - nowMs) / usualWindowMs) : 1;
    this.#usual = { waitMs: kept * this.#usual.waitMs + (1 - kept) * this.#waitMs, atMs: nowMs };
  }

  /** Call for a worker that has died, whose processors are free now. */
  forget(name: string): void {
    this.#loads.delete(name);
  }

  #sum(pick: (load: ProcessLoad) => number): number {
    return [...this.#loads.values()].reduce((sum, load) => sum + pick(load), 0);
  }

  /** The mean wait, in which a process counts by its CPU time: few requests wait at one that has little to do. */
  get #waitMs(): number {
    return this.#sum(({ waitMs, cpu }) => waitMs * cpu) / this.#sum(({ cpu }) => cpu) || 0;
  }

  /** Requests wait no longer than usual. */
  get isCalm(): boolean {
    return this.#waitMs <= Math.max(shortWaitMs, usualFactor * this.#usual.waitMs);
  }

  /** Whether a worker that is wanted since `sinceMs` may start. With spare processors it may even if requests wait, because it helps them. */
  allowsStart(cause: StartCause, sinceMs: number, nowMs: number): boolean {
    if (!this.#isBusy || nowMs - sinceMs >= startWaitMsMax || this.measureSpare(nowMs) >= spareForStart) return true;
    return this.isCalm && (cause === 'queued' || nowMs - sinceMs >= reportedAfterMs);
  }

  /** The processors that a process uses. */
  cpuOf(name: string): number {
    return this.#loads.get(name)?.cpu ?? 0;
  }

  /** The processors that have been idle since the last call, and that the cluster may use. The first call after a pause only begins to measure. */
  measureSpare(nowMs: number): number {
    const sinceMs = nowMs - this.#idle.atMs;
    if (sinceMs >= measureMs) {
      const idleMs = this.#machine.readIdleMs();
      this.#idle = { count: sinceMs > reportLifeMs ? 0 : (idleMs - this.#idle.idleMs) / sinceMs, idleMs, atMs: nowMs };
    }
    const used = this.#sum(({ cpu }) => cpu);
    const unused = this.#machine.processors - used;
    // If other programs fill the machine, a further worker gets its share of their time. An overloaded cluster needs that.
    return this.#isOverloaded && unused > used ? unused : Math.max(0, Math.min(this.#idle.count, unused));
  }
}
