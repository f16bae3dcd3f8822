import { type SetEntry, SwapRemoveSet } from '@limpet/core';

/** A wait ends at most so much later than it should, in milliseconds. */
const lookMs = 20;

/** A wait that is not over. */
export interface Deadline extends SetEntry {
  /** On the monotonic clock. */
  readonly untilMs: number;
  readonly late: () => void;
}

/** Ends what waits too long. With one timer for all: nearly every wait is over at once, and a timer of its own would take longer than that. */
export class Deadlines {
  readonly #waits = new SwapRemoveSet<Deadline>();
  #timer: NodeJS.Timeout | null = null;

  /** `late` is called after `waitMs`, unless the result is taken back before. */
  add(waitMs: number, late: () => void): Deadline {
    const due = { untilMs: performance.now() + waitMs, late, at: 0 };
    this.#waits.enter(due);
    this.#timer ??= setTimeout(() => this.#look(), lookMs);
    return due;
  }

  takeBack(due: Deadline): void {
    this.#waits.leave(due);
  }

  #look(): void {
    // Before anybody is told: should that throw, and the app live on, the others' waits still end.
    this.#timer = this.#waits.size === 0 ? null : setTimeout(() => this.#look(), lookMs);
    const now = performance.now();
    for (const due of [...this.#waits]) {
      // One that has just ended may have taken others back.
      if (due.untilMs <= now && this.#waits.leave(due)) due.late();
    }
  }
}
