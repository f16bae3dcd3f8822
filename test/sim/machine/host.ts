import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
// It reads the clock when it is loaded, so it has to come before the virtual one.
import 'pino';
import { Rng } from './rng.ts';
import type { ScheduledEvent, Scheduler, Thread } from './scheduler.ts';

/**
 * The clock, the timers and the dice that code of the product finds in its global scope, made virtual: the relay, the
 * reception and the engine run unchanged, and a seed decides everything. A timer belongs to the thread that set it.
 */
export interface VirtualHost {
  readonly scheduler: Scheduler;
  readonly random: () => number;
  /** The product warns the person who runs it. */
  readonly warned: (warning: string | Error) => void;
}

/** The epoch of the simulated machines: not zero, which some code reads as "never". */
export const epochMs = 1_000_000;

/** Not the dice of a world: the product keeps random bytes for later, so the seeds before would change the course of this one. */
const byteRng = new Rng(0, 0);

let world: VirtualHost | null = null;

const here = (): VirtualHost => {
  if (world === null) throw new Error('no simulated world is running');
  return world;
};

/** From now on time passes in this world. Null: in none, and whoever asks for it is wrong. */
export function enterWorld(next: VirtualHost | null): void {
  world = next;
}

/** @public It has the members of Node's timers. */
class Timer {
  #event: ScheduledEvent;
  readonly #thread: Thread | null;
  readonly #everyMs: number | null;
  readonly #run: () => void;

  constructor(run: () => void, delayMs: number, everyMs: number | null) {
    const { scheduler } = here();
    this.#run = run;
    this.#thread = scheduler.current;
    this.#everyMs = everyMs;
    this.#event = this.#schedule(delayMs);
  }

  #schedule(delayMs: number): ScheduledEvent {
    return here().scheduler.at(delayMs, this.#thread, () => {
      if (this.#event.isOff) return;
      // As in Node: a late interval comes once, and then again in its time.
      if (this.#everyMs !== null) this.#event = this.#schedule(this.#everyMs);
      this.#run();
    });
  }

  clear(): void {
    this.#event.isOff = true;
  }
  unref(): this {
    return this;
  }
  ref(): this {
    return this;
  }
  hasRef(): boolean {
    return true;
  }
}

type TimerCallback = (...args: unknown[]) => void;

/** Installed before any code of the product runs. The result puts the real host back. */
export function installVirtualHost(): () => void {
  const wait =
    (everyTime: boolean) =>
    (run: TimerCallback, delayMs?: number, ...args: unknown[]) => {
      const ms = Math.max(1, Number(delayMs ?? 0) || 0);
      return new Timer(() => run(...args), ms, everyTime ? ms : null);
    };
  const clear = (timer: unknown) => {
    if (timer instanceof Timer) timer.clear();
  };
  const virtual: Record<string, unknown> = {
    setTimeout: wait(false),
    setInterval: wait(true),
    setImmediate: (run: TimerCallback, ...args: unknown[]) => new Timer(() => run(...args), 0.002, null),
    clearTimeout: clear,
    clearInterval: clear,
    clearImmediate: clear,
    performance: { timeOrigin: epochMs, now: () => here().scheduler.nowMs },
  };
  const undo = [
    ...Object.entries(virtual).map(([name, value]) => replace(globalThis, name, value)),
    replace(process, 'emitWarning', (warning: string | Error) => world?.warned(warning)),
    replace(Math, 'random', () => here().random()),
    replace(crypto, 'randomBytes', (size: number) => Buffer.alloc(size).map(() => byteRng.int(256))),
    replace(Date, 'now', () => Math.floor(here().scheduler.nowMs)),
  ];
  syncBuiltinESMExports();
  return () => {
    for (const restore of undo) restore();
    syncBuiltinESMExports();
  };
}

function replace(owner: object, name: string, value: unknown): () => void {
  const before = Object.getOwnPropertyDescriptor(owner, name) ?? {};
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
  return () => Object.defineProperty(owner, name, before);
}
