import type { LoopTimeouts } from './loop-timeouts.ts';
import { Rejection } from './server-error.ts';

/** How often the repository is asked whether it is there, in milliseconds. */
const askEveryMs = 250;

/** Whether the repository answers, from all that it is asked, and from a question of its own now and then. */
export class StoreHealth {
  readonly #timeouts: LoopTimeouts;
  readonly #timeoutMs: number;
  readonly #turned: (isSilent: boolean) => void;
  readonly #timer: NodeJS.Timeout;
  #isSilent = false;
  #isAsking = false;
  /** Questions that wait for their answers. */
  #open = 0;
  /** Ends the wait for an answer to any of them; null while nothing is asked. */
  #heard: (() => void) | null = null;

  /** `turned`: it has gone silent, or answers again. */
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

  /** Gives the same promise, listened to. A Rejection is an answer; after any other failure the wait goes on. */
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

  /** One question at a time: those that wait are answered together, when the repository is back. */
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
