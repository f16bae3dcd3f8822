import type { LoopTimeouts } from './loop-timeouts.ts';
import { Rejection } from './server-error.ts';

/** The ping interval. */
const askEveryMs = 250;

/** Tracks whether the repository responds, from all queries and a periodic ping. */
export class StoreHealth {
  readonly #timeouts: LoopTimeouts;
  readonly #timeoutMs: number;
  readonly #turned: (isSilent: boolean) => void;
  readonly #timer: NodeJS.Timeout;
  #isSilent = false;
  #isAsking = false;
  /** The number of pending queries. */
  #open = 0;
  /** Cancels the timeout for the next reply. Null if none is set. */
  #heard: (() => void) | null = null;

  /** `turned` is called when the repository stops or resumes responding. */
  constructor(
    timeouts: LoopTimeouts,
    timeoutMs: number,
    ping: () => Promise<unknown>,
    turned: (isSilent: boolean) => void,
  ) {
    this.#timeouts = timeouts;
    this.#timeoutMs = timeoutMs;
    this.#turned = turned;
    this.#timer = setInterval(() => this.#ask(ping), askEveryMs).unref();
  }

  get isSilent(): boolean {
    return this.#isSilent;
  }

  /** Observes a query and passes on its result. A Rejection counts as a reply; after any other failure the timeout keeps running. */
  async listen<T>(question: Promise<T>): Promise<T> {
    this.#open += 1;
    this.#wait();
    try {
      const answer = await question;
      this.#answered();
      return answer;
    } catch (error) {
      if (error instanceof Rejection) this.#answered();
      throw error;
    } finally {
      this.#open -= 1;
      if (this.#open > 0) this.#wait();
    }
  }

  #answered(): void {
    this.#heard?.();
    this.#heard = null;
    this.#turn(false);
  }

  #wait(): void {
    this.#heard ??= this.#timeouts.start(this.#timeoutMs, () => this.#turn(true));
  }

  stop(): void {
    clearInterval(this.#timer);
  }

  /** One ping at a time: more would only queue up until the repository is back. */
  #ask(ping: () => Promise<unknown>): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.listen(ping())
      .catch(() => {})
      .finally(() => {
        this.#isAsking = false;
      });
  }

  #turn(isSilent: boolean): void {
    if (this.#isSilent === isSilent) return;
    this.#isSilent = isSilent;
    this.#turned(isSilent);
  }
}
