import type { Patience } from './patience.ts';
import { Rejection } from './server-error.ts';

/** How often the repository is asked whether it is there, in milliseconds. */
const askEveryMs = 250;

/** Whether the repository answers, from all that it is asked, and from a question of its own now and then. */
export class Pulse {
  readonly #patience: Patience;
  readonly #patienceMs: number;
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
    patience: Patience,
    patienceMs: number,
    ping: () => Promise<unknown>,
    turned: (isSilent: boolean) => void,
  ) {
    this.#patience = patience;
    this.#patienceMs = patienceMs;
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
    this.#heard ??= this.#patience.start(this.#patienceMs, () => this.#turn(true));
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
