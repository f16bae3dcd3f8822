/** The message that apps send for pm2's `wait_ready`. */
const word = 'ready';

/**
 * The app is ready when it listens and, if the operator requires it, has called `process.send('ready')`. A worker has no IPC channel, which
 * would end with its supervisor, so `process.send` is defined here. It is defined only when required, because libraries take it as a sign
 * that a parent is listening.
 */
export class Readiness {
  readonly #report: () => void;
  #isListening = false;
  #isSaid: boolean;
  #isReported = false;

  constructor(waitsForWord: boolean, report: () => void) {
    this.#report = report;
    this.#isSaid = !waitsForWord;
    if (waitsForWord) process.send = this.#send;
  }

  get isReady(): boolean {
    return this.#isReported;
  }

  listens(): void {
    this.#isListening = true;
    this.#check();
  }

  /** Reports readiness again, for example to a new supervisor. */
  repeat(): void {
    if (this.#isReported) this.#report();
  }

  #check(): void {
    if (this.#isReported || !this.#isListening || !this.#isSaid) return;
    this.#isReported = true;
    this.#report();
  }

  /** As in Node, the callback may be the second, third or fourth argument. Other messages are discarded. */
  readonly #send = (message: unknown, ...others: readonly unknown[]): boolean => {
    if (message === word) {
      this.#isSaid = true;
      this.#check();
    }
    const done = others.find((one) => typeof one === 'function');
    if (done !== undefined) process.nextTick(done as (error: null) => void, null);
    return true;
  };
}
