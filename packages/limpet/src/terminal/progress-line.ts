const tickMs = 1_000;
const eraseLine = '\r\x1b[K';

/** The last line of a terminal: after a second it shows what a command waits for, and counts the seconds. */
export class ProgressLine {
  readonly #write: (text: string) => void;
  readonly #columns: () => number;
  #timer: NodeJS.Timeout | undefined;
  #isShown = false;

  constructor(write: (text: string) => void, columns: () => number) {
    this.#write = write;
    this.#columns = columns;
  }

  /** Null ends the display. */
  set(what: string | null): void {
    clearInterval(this.#timer);
    this.erase();
    if (what === null) return;
    const begin = performance.now();
    this.#timer = setInterval(() => {
      const time = ` … ${Math.round((performance.now() - begin) / 1_000)} s`;
      // A line that wraps cannot be erased.
      this.#write(eraseLine + what.slice(0, Math.max(0, this.#columns() - time.length - 1)) + time);
      this.#isShown = true;
    }, tickMs).unref();
  }

  /** Call before other output. The line returns at the next tick. */
  erase(): void {
    if (this.#isShown) this.#write(eraseLine);
    this.#isShown = false;
  }
}
