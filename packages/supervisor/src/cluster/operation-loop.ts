import type { OperationEffect, OperationEvent, OperationFacts } from '../rules/operations/events.ts';
import type { OperationMachine } from '../rules/operations/machine.ts';

/** The supervisor's side of `OperationMachine`. */
export interface OperationRuntime {
  readFacts(): OperationFacts;
  perform(effect: OperationEffect): void;
}

/** Feeds events to `OperationMachine`, which has the rules, has its effects performed in order, and keeps its timer. */
export class OperationLoop {
  /** Aborts the trial that runs. */
  trial: AbortController | null = null;
  readonly #machine: OperationMachine;
  readonly #runtime: OperationRuntime;
  /** An effect may cause an event, as when a signal shows that a process is dead. The effects of that event must not overtake these. */
  readonly #queue: OperationEffect[] = [];
  #timer: { readonly atMs: number; readonly handle: NodeJS.Timeout } | null = null;
  #isClosed = false;

  constructor(machine: OperationMachine, runtime: OperationRuntime) {
    this.#machine = machine;
    this.#runtime = runtime;
  }

  /** Performs all that follows from the event in this turn, and returns it. Throws the LimpetError with which a command is refused. */
  step(event: OperationEvent): readonly OperationEffect[] {
    const effects = this.#machine.step(event, performance.now(), this.#runtime.readFacts());
    this.#queue.push(...effects);
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) this.#runtime.perform(next);
    this.#setTimer(this.#isClosed ? null : this.#machine.dueAtMs);
    for (const effect of effects) if (effect.kind === 'refused') throw effect.error;
    return effects;
  }

  /** Ends the timer and the trial. The deaths of workers are still events afterwards. */
  close(): void {
    this.#isClosed = true;
    this.#setTimer(null);
    this.trial?.abort();
  }

  #setTimer(atMs: number | null): void {
    if (atMs === this.#timer?.atMs) return;
    clearTimeout(this.#timer?.handle);
    const onDue = (): void => {
      this.#timer = null;
      this.step({ kind: 'due' });
    };
    this.#timer =
      atMs === null ? null : { atMs, handle: setTimeout(onDue, Math.max(0, Math.ceil(atMs - performance.now()))) };
  }
}
