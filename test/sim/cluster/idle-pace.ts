import type { World } from './world.ts';

/** Far shorter than in the product, so that the cluster is idle between the faults of a seed. */
const idleAfterMs = 100;
/** As in an idle cluster that has requests. */
const idleTurnMs = 1_000;

/** Whether the cluster is idle, which all its workers learn at once. Requests alone do not wake it. */
export class IdlePace {
  readonly #world: World;
  #activeAtMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  get isIdle(): boolean {
    const { settings, supervisor, scheduler } = this.#world;
    if (!settings.mayIdle) return false;
    if (!supervisor?.process.isAlive || supervisor.settled?.whole !== true) this.markActive();
    return scheduler.nowMs - this.#activeAtMs > idleAfterMs;
  }

  markActive(): void {
    this.#activeAtMs = this.#world.scheduler.nowMs;
  }

  /** Calls `act` every `ms`, but only once in each idle turn while the cluster is idle. */
  every(ms: number, act: () => void): () => void {
    let lastTurn = 0;
    const timer = setInterval(() => {
      const turn = Math.floor(this.#world.scheduler.nowMs / idleTurnMs);
      if (this.isIdle && turn === lastTurn) return this.#world.count('turns left out by an idle cluster');
      lastTurn = turn;
      act();
    }, ms);
    return () => clearInterval(timer);
  }
}
