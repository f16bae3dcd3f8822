import { classifyError, Rejection } from '../repository/store-errors.ts';

/** Sends a command to the master of `key`, or to any. */
type Send = (key: string | null, words: string[]) => Promise<unknown>;

/** A smaller difference between the clocks is not corrected. */
const toleranceMs = 500;

/** What is less exact without each of the commands that a user's ACL may lack. */
const without = {
  TIME: 'lifetimes depend on the clock of this machine, and claimJob fails',
  PTTL: 'a session that is read from Redis shows the time of that read as its last use',
} as const;

/** All times in Redis are by its clock, so the machines' clocks need not agree. */
export class RedisClock {
  /** How far Redis is ahead of this machine. It changes only when it is clearly wrong, so that a time reads as it was written. */
  aheadMs = 0;
  isUnknown = true;
  readonly #send: Send;
  readonly #notice: (text: string) => void;
  readonly #denied = new Set<keyof typeof without>();
  #measuring: Promise<void> | null = null;

  constructor(send: Send, notice: (text: string) => void) {
    this.#send = send;
    this.#notice = notice;
  }

  measure(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = null;
    });
    return this.#measuring;
  }

  /** The time of Redis, in milliseconds since the epoch; this machine's if Redis does not say. */
  async now(): Promise<number> {
    const reply = (await this.#ask('TIME', null)) as readonly [unknown, unknown] | undefined;
    if (reply === undefined) return Date.now();
    return Number(String(reply[0])) * 1_000 + Math.floor(Number(String(reply[1])) / 1_000);
  }

  /** When the key expires at the earliest, by this machine's clock. Undefined if it does not, or Redis does not say. */
  async endOf(key: string): Promise<number | undefined> {
    const askedAt = Date.now();
    const leftMs = Number(await this.#ask('PTTL', key));
    return leftMs >= 0 ? askedAt + leftMs : undefined;
  }

  async #measure(): Promise<void> {
    const askedAt = Date.now();
    const there = await this.now();
    this.isUnknown = false;
    const [least, most] = [there - Date.now(), there - askedAt];
    // A question may wait long for its connection, and the reply does not.
    if (this.aheadMs < least - toleranceMs || this.aheadMs > most + toleranceMs) this.aheadMs = least;
  }

  async #ask(command: keyof typeof without, key: string | null): Promise<unknown> {
    if (this.#denied.has(command)) return undefined;
    try {
      return await this.#send(key, key === null ? [command] : [command, key]);
    } catch (cause) {
      const error = classifyError(cause);
      if (!(error instanceof Rejection && new RegExp(`['\`]${command}['\`]`, 'i').test(error.message))) throw error;
      this.#denied.add(command);
      this.#notice(`Redis refuses ${command}, so ${without[command]}: add +${command.toLowerCase()} to the user's ACL`);
      return undefined;
    }
  }
}
