import { type SetEntry, SwapRemoveSet } from '@limpet/core';
import { InputTimeout } from '@limpet/system';

/** The timer's interval: a deadline fires at most this late. */
const resolutionMs = 20;

export interface Deadline extends SetEntry {
  /** On the monotonic clock. */
  readonly untilMs: number;
  readonly late: () => void;
}

/** Timeouts that share one timer. Most waits end almost at once, and a timer for each would cost more than the wait. */
export class Deadlines {
  readonly #waits = new SwapRemoveSet<Deadline>();
  #timer: InputTimeout | null = null;

  /** Calls `late` after `waitMs`, unless `cancel` cancels the deadline first. */
  add(waitMs: number, late: () => void): Deadline {
    const due = { untilMs: performance.now() + waitMs, late, at: 0 };
    this.#waits.enter(due);
    this.#timer ??= new InputTimeout(() => this.#fireDue(), resolutionMs);
    return due;
  }

  /** False if the deadline has fired. */
  cancel(due: Deadline): boolean {
    return this.#waits.leave(due);
  }

  #fireDue(): void {
    // The timer is set first, so that the other deadlines still fire if a callback throws and the app survives.
    this.#timer = this.#waits.size === 0 ? null : new InputTimeout(() => this.#fireDue(), resolutionMs);
    const now = performance.now();
    for (const due of [...this.#waits]) {
      // An earlier callback may have cancelled this deadline.
      if (due.untilMs <= now && this.#waits.leave(due)) due.late();
    }
  }
}
