/*
 * When a process has been stalled, as by a busy machine or a blocked event loop, Node runs its overdue timers before it reads its sockets.
 * A plain timer would then report as missing what has arrived in time.
 */

/** Calls `act` when the sockets have been polled once more. One `setImmediate` is not enough if the caller is itself reading a socket. */
export function afterInput(act: () => void): void {
  setImmediate(() => setImmediate(act));
}

/** Almost 25 days. Node fires a longer timer at once. */
const timerMsMax = 2 ** 31 - 1;

/** A timeout for something that arrives on a socket. It fires only if it is not cleared by what has arrived until then. */
export class InputTimeout {
  readonly #timer: NodeJS.Timeout;
  /** A time above `timerMsMax` passes in several equal laps. */
  #lapsDone = 0;
  #isDue = false;

  constructor(act: () => void, ms: number) {
    const laps = Math.ceil(ms / timerMsMax);
    const onLap = (): void => {
      this.#lapsDone += 1;
      if (this.#lapsDone < laps) {
        this.#timer.refresh();
        return;
      }
      this.#isDue = true;
      // Timers run before the poll of the same turn.
      setImmediate(() => this.#isDue && act());
    };
    this.#timer = setTimeout(onLap, laps > 1 ? Math.ceil(ms / laps) : ms);
  }

  clear(): void {
    this.#isDue = false;
    clearTimeout(this.#timer);
  }

  /** Starts the time again. */
  refresh(): void {
    this.#lapsDone = 0;
    this.#isDue = false;
    this.#timer.refresh();
  }

  unref(): this {
    this.#timer.unref();
    return this;
  }
}
