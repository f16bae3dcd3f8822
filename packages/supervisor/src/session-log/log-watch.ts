import type { LogStats } from '@limpet/core';
import type { NodeSlot } from '../workers/slot.ts';

/** An error that comes back within so many milliseconds is not reported again: a nearly full log fails and recovers often. */
const quietMs = 10 * 60_000;

/** The session logs of all nodes. */
export interface SessionLogStatus {
  readonly folder: string;
  readonly bytes: number;
  /** Size of the records that are still needed. */
  readonly liveBytes: number;
  /** Torn or damaged records that were skipped: the highest count of a worker, because each reads every log. */
  readonly damaged: number;
  /** Changes refused since this supervisor began, because the log could not be written. */
  readonly refused: number;
  /** Current problems, with the place and the remedy. */
  readonly problems: readonly string[];
}

/** Adds up what the workers report about their logs, and warns once of each problem. */
export class LogWatch {
  readonly #folder: string;
  readonly #warn: (message: string) => void;
  #refused = 0;
  #damaged = 0;
  #failedAtMs = Number.NEGATIVE_INFINITY;

  constructor(folder: string, warn: (message: string) => void) {
    this.#folder = folder;
    this.#warn = warn;
  }

  /** `before`: the previous report of the same worker. */
  note({ refused, damaged, error }: LogStats, before: LogStats | undefined, nowMs: number): void {
    const newlyRefused = refused - (before?.refused ?? 0);
    this.#refused += newlyRefused;
    if (error !== null || newlyRefused > 0) {
      if (nowMs - this.#failedAtMs >= quietMs) this.#warn(this.#describeError(error ?? 'a write failed'));
      this.#failedAtMs = nowMs;
    }
    if (damaged > 0 && this.#damaged === 0) this.#warn(this.#describeDamage(damaged));
    this.#damaged = Math.max(this.#damaged, damaged);
  }

  status(slots: readonly Pick<NodeSlot, 'life'>[]): SessionLogStatus {
    const logs = slots.flatMap(({ life }) => life?.stats.log ?? []);
    const [error] = logs.flatMap((log) => log.error ?? []);
    return {
      folder: this.#folder,
      bytes: logs.reduce((sum, { bytes }) => sum + bytes, 0),
      liveBytes: logs.reduce((sum, { liveBytes }) => sum + liveBytes, 0),
      damaged: this.#damaged,
      refused: this.#refused,
      problems: [
        ...(error === undefined ? [] : [this.#describeError(error)]),
        ...(this.#damaged === 0 ? [] : [this.#describeDamage(this.#damaged)]),
      ],
    };
  }

  #describeError(error: string): string {
    return `the session log in ${this.#folder} has failed (${error}): a change that cannot be written is refused with 503; make room there, or stop and start with another --session-log <dir>`;
  }

  #describeDamage(count: number): string {
    return `the session log in ${this.#folder} had torn or damaged records, which were skipped (${count}); unless a node was killed while it wrote, check the disk and that no other program writes there`;
  }
}
