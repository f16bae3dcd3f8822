import type { RequestKind } from '../cluster/wire.ts';
import type { Worker } from '../cluster/worker.ts';
import type { World } from '../cluster/world.ts';
import type { Rng } from '../machine/rng.ts';
import type { Fault, FaultInjector } from './faults.ts';

/** Moments too short for random faults to hit, and how often a seed aims at each. */
const marks = {
  // A worker is about to write this to its log.
  change: 2,
  renewal: 4,
  tombstone: 2,
  takeover: 4,
  rewrite: 3,
  released: 3,
  takenOver: 3,
  running: 3,
  forward: 4,
  settled: 4,
  finished: 1,
  // A worker is about to create or delete a file.
  create: 2,
  delete: 3,
  // A worker starts; the supervisor publishes a view, or lets a worker end.
  start: 2,
  view: 3,
  leaving: 3,
  drained: 1,
} as const;
export type FaultTrigger = keyof typeof marks;

const aimedFaults = {
  kill: 4,
  killInside: 6,
  killMany: 2,
  killAll: 1,
  block: 3,
  stopInside: 3,
  strand: 2,
  lateViews: 2,
  fullLog: 3,
  openFiles: 2,
} as const satisfies Partial<Record<Fault, number>>;

/** The fault that is most likely to do harm at a moment. */
const likelyFaults: { readonly [mark in FaultTrigger]?: Fault } = {
  renewal: 'killInside',
  released: 'lateViews',
  start: 'openFiles',
};

/** These act on file operations, so they can hit the very operation that is about to happen. */
const immediate: ReadonlySet<Fault> = new Set(['killInside', 'fullLog', 'openFiles']);
/** Moments that come only while sessions move between living members. */
const moves: ReadonlySet<FaultTrigger> = new Set(['running', 'forward', 'settled', 'finished', 'leaving', 'drained']);
/** Moments that only a rare kind of request causes. */
const causes: { readonly [mark in FaultTrigger]?: RequestKind } = { renewal: 'renew', tombstone: 'destroy' };

const aimingShare = 0.7;

/** Most seeds choose one kind of moment and one fault, and inject it again and again when the moment comes. */
export class TargetedFaults {
  readonly #world: World;
  readonly #rng: Rng;
  readonly #faults: FaultInjector;
  readonly #mark: FaultTrigger | null;
  readonly #fault: Fault;
  #restsUntilMs = 0;

  constructor(world: World, rng: Rng, faults: FaultInjector) {
    this.#world = world;
    this.#rng = rng;
    this.#faults = faults;
    this.#mark = rng.chance(aimingShare) ? rng.weighted(marks) : null;
    const likely = this.#mark !== null && rng.chance(0.5) ? likelyFaults[this.#mark] : undefined;
    this.#fault = likely ?? rng.weighted(aimedFaults);
    if (this.#mark !== null) world.log.line('faults', `aim at ${this.#mark}: ${this.#fault}`);
  }

  /** The ring should change often, while requests run. */
  get wantsMoves(): boolean {
    return this.#mark !== null && moves.has(this.#mark);
  }

  get wantsAsk(): RequestKind | null {
    return this.#mark === null ? null : (causes[this.#mark] ?? null);
  }

  /** The moment has come at this worker; null: at none in particular. */
  sees(mark: FaultTrigger, worker: Worker | null): void {
    const { scheduler, settings } = this.#world;
    const rng = this.#rng;
    if (mark !== this.#mark || scheduler.nowMs < this.#restsUntilMs || rng.chance(0.3)) return;
    this.#restsUntilMs = scheduler.nowMs + rng.between(0, 2 * settings.faultEveryMs);
    const inject = () => this.#faults.inject(this.#fault, rng.chance(0.7) ? worker : null);
    if (immediate.has(this.#fault)) inject();
    else scheduler.at(rng.pick([0, 0, rng.between(0, 1), rng.between(0, 6)]), null, inject);
  }
}
