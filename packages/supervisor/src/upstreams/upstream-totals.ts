import { ActiveUsers, type UpstreamReport } from '@limpet/core';

/** Requests by outcome, since the supervisor began. */
export type Outcomes = { readonly [outcome in OutcomeName]: number };
type OutcomeName = 'served' | 'errors' | 'refused' | 'broken' | 'late';

const none: Outcomes = { served: 0, errors: 0, refused: 0, broken: 0, late: 0 };

/** The summed reports of all balancers about one upstream. */
export class UpstreamTotals {
  readonly users: ActiveUsers;
  #outcomes = none;
  #moved = 0;
  readonly #inFlight = new Map<string, number>();

  constructor(idleMs: number) {
    this.users = new ActiveUsers(idleMs, performance.now());
  }

  take(balancer: string, report: UpstreamReport): void {
    const { served, errors, refused, broken, late } = this.#outcomes;
    this.#outcomes = {
      served: served + report.served,
      errors: errors + report.errors,
      refused: refused + report.refused,
      broken: broken + report.broken,
      late: late + report.late,
    };
    this.#moved += report.moved;
    this.#inFlight.set(balancer, report.inFlight);
    this.users.note(report.users, performance.now());
  }

  /** Drops the in-flight count of a balancer that has ended. */
  ended(balancer: string): void {
    this.#inFlight.delete(balancer);
  }

  get outcomes(): Outcomes {
    return this.#outcomes;
  }

  /** Number of affinity misses. */
  get moved(): number {
    return this.#moved;
  }

  get inFlight(): number {
    return [...this.#inFlight.values()].reduce((sum, count) => sum + count, 0);
  }
}
