/** A client limit that has refused requests. */
export interface LimitRefusal {
  /** Names the option that sets the limit. */
  readonly reason: string;
  /** When a balancer last reported it, in milliseconds since the epoch. */
  readonly at: number;
}

/** A balancer repeats its warning once an hour while the refusals continue. */
const keepMs = 2 * 3_600_000;
/** The reasons are fixed texts, so their number is bounded. */
const warningPattern = /[{,]"msg":"refused a request: ([^"]+ allows)"/;

/** Collects the balancers' warnings about client limits for the status. */
export class LimitRefusals {
  readonly #reportedAt = new Map<string, number>();

  /** `line`: any line of a balancer's log. */
  note(line: string, nowMs: number): void {
    const reason = warningPattern.exec(line)?.[1];
    if (reason !== undefined) this.#reportedAt.set(reason, nowMs);
  }

  recent(nowMs: number): readonly LimitRefusal[] {
    return [...this.#reportedAt].filter(([, at]) => nowMs - at < keepMs).map(([reason, at]) => ({ reason, at }));
  }
}
