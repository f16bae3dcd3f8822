import type { World } from './world.ts';

/** Far shorter than in the product, so that the cluster is quiet between the faults of a seed. */
const quietAfterMs = 100;
/** As in a quiet cluster that has requests. */
const quietTurnMs = 1_000;

/** Whether the cluster is quiet, which all its workers learn at once. Requests alone do not wake it. */
export class QuietPace {
  readonly #world: World;
  #activeAtMs = 0;

  constructor(world: World) {
    this.#world = world;
  }

  get isQuiet(): boolean {
    const { settings, supervisor, scheduler } = this.#world;
    if (!settings.mayIdle) return false;
    if (!supervisor?.process.isAlive || supervisor.settled?.whole !== true) this.markActive();
    return scheduler.nowMs - this.#activeAtMs > quietAfterMs;
  }

  markActive(): void {
    this.#activeAtMs = this.#world.scheduler.nowMs;
  }

  /** Calls `act` every `ms`, but only once in each quiet turn while the cluster is quiet. */
  every(ms: number, act: () => void): () => void {
    let lastTurn = 0;
    const timer = setInterval(() => {
      const turn = Math.floor(this.#world.scheduler.nowMs / quietTurnMs);
      if (this.isQuiet && turn === lastTurn) return this.#world.count('turns left out by a quiet cluster');
      lastTurn = turn;
      act();
    }, ms);
    return () => clearInterval(timer);
  }
}
