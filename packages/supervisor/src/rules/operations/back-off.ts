/** Delays between starts, in milliseconds; the last one repeats. */
const delaysMs = [0, 250, 500, 1_000, 2_000, 4_000, 5_000] as const;
/** A process that served at least this long is restarted without a back-off. */
export const stableUptimeMs = 5_000;
/** Starts of a process that has never been ready, before it is given up. */
export const startsMax = 5;
/** The time limit for all those starts together. */
export const startsWithinMs = 30_000;

/** What is known of a process when it has just died. */
export interface RestartHistory {
  /** It, or an earlier incarnation, has been ready. */
  readonly everReady: boolean;
  /** Starts up to nowMs. */
  readonly starts: number;
  readonly sinceFirstStartMs: number;
  /** Consecutive processes that ended within `stableUptimeMs` of being ready, this one included. */
  readonly shortLives: number;
}

export type RestartDecision = { readonly kind: 'start'; readonly delayMs: number } | { readonly kind: 'giveUp' };

/**
 * Whether and when to start a dead process again. One that has worked before is never given up (a dependency may be down for a while); one
 * that never has is given up soon, because its program is wrong.
 */
export function decideRestart(history: RestartHistory): RestartDecision {
  if (history.everReady) return { kind: 'start', delayMs: delayAfter(history.shortLives) };
  if (hasTriedEnough(history.starts, history.sinceFirstStartMs)) return { kind: 'giveUp' };
  return { kind: 'start', delayMs: delayAt(history.starts) };
}

/** Whether so many failed starts in a row, within this time, show that the program does not start. */
export const hasTriedEnough = (starts: number, sinceFirstStartMs: number): boolean =>
  starts >= startsMax || sinceFirstStartMs >= startsWithinMs;

/** The pause after so many short lives in a row. */
export const delayAfter = (shortLives: number): number => delayAt(shortLives - 1);

const delayAt = (index: number): number => delaysMs[Math.min(Math.max(index, 0), delaysMs.length - 1)] ?? 5_000;

/** The starts of one node or balancer. */
export class RestartPolicy {
  /** A process of this name has been ready. */
  everReady = false;
  starts = 0;
  /** Processes that ended, or could not be started, without an operator's request. */
  failures = 0;
  /** When the time limit for failed starts began to count. */
  firstStartAt: number | null = null;
  #shortLives = 0;

  countStart(nowMs: number): void {
    this.starts += 1;
    this.firstStartAt ??= nowMs;
  }

  /** Call once for each process that has ended. `readyAt`: when it was ready, or null. */
  decide(readyAt: number | null, nowMs: number): RestartDecision {
    this.#shortLives = readyAt !== null && nowMs - readyAt >= stableUptimeMs ? 0 : this.#shortLives + 1;
    const { everReady, starts } = this;
    const sinceFirstStartMs = nowMs - (this.firstStartAt ?? nowMs);
    return decideRestart({ everReady, starts, sinceFirstStartMs, shortLives: this.#shortLives });
  }

  /** Forgets the failures. */
  reset(): void {
    this.starts = 0;
    this.#shortLives = 0;
    this.firstStartAt = null;
  }
}
