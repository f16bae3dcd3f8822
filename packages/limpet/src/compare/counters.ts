import { DrillCounters } from '../drill/counters.ts';

/** What the users of one phase have seen. */
export class PhaseCounters {
  readonly counters = new DrillCounters();
  /** Acknowledged writes that were lost with their whole session. */
  writesGone = 0;
  readonly #beganAt = performance.now();

  /** Requests whose first attempt did not get the app's response. */
  get failed(): number {
    const { failedIdempotent, cameBack, cutByBalancer, refused, unknown, executed } = this.counters;
    return failedIdempotent + cameBack + cutByBalancer + refused + unknown + executed;
  }

  /** Acknowledged writes that are not there any more, those of lost sessions among them. */
  get lostWrites(): number {
    return this.counters.lostWrites + this.writesGone;
  }

  /** Other anomalies, such as doubled writes, another user's data or resurrected sessions. */
  get wrong(): number {
    const { doubledEffects, otherAnomalies, undecided } = this.counters;
    return doubledEffects + otherAnomalies + undecided;
  }

  get seconds(): number {
    return (performance.now() - this.#beganAt) / 1_000;
  }
}
