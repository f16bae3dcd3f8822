/** What an app written for pm2's `wait_ready` says when it can serve. */
const word = 'ready';

/**
 * When the app may be given requests: when it listens and, where the operator wants to wait for it, has called
 * `process.send('ready')`. A worker has no IPC channel (it would end with its supervisor), so `process.send` is made
 * here, and only then: libraries take its presence for a parent that listens.
 */
export class Readiness {
  readonly #tell: () => void;
  #isListening = false;
  #isSaid: boolean;
  #isTold = false;

  constructor(waitsForWord: boolean, tell: () => void) {
    this.#tell = tell;
    this.#isSaid = !waitsForWord;
    if (waitsForWord) process.send = this.#send;
  }

  listens(): void {
    this.#isListening = true;
    this.#check();
  }

  /** Somebody new wants to know. */
  repeat(): void {
    if (this.#isTold) this.#tell();
  }

  #check(): void {
    if (this.#isTold || !this.#isListening || !this.#isSaid) return;
    this.#isTold = true;
    this.#tell();
  }

  /** Node's own: a callback may stand in the second, third or fourth place. Anything but the word goes nowhere. */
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
