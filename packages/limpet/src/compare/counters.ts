import { DrillCounters } from '../drill/counters.ts';

/** What the users of one phase have seen. */
export class PhaseCounters {
  readonly counters = new DrillCounters();
  /** Acknowledged writes that went with their whole session. */
  writesGone = 0;
  readonly #beganAt = performance.now();

  /** Requests that did not get the app's answer the first time: refused, cut, told to come back, or of unknown end. */
  get failed(): number {
    const { failedIdempotent, cameBack, cutByBalancer, refused, unknown, executed } = this.counters;
    return failedIdempotent + cameBack + cutByBalancer + refused + unknown + executed;
  }

  /** Acknowledged writes that are not there any more, those of lost sessions among them. */
  get lostWrites(): number {
    return this.counters.lostWrites + this.writesGone;
  }

  /** Answers that are wrong in another way: doubled, somebody else's, back from the dead. */
  get wrong(): number {
    const { doubledEffects, otherAnomalies, undecided } = this.counters;
    return doubledEffects + otherAnomalies + undecided;
  }

  get seconds(): number {
    return (performance.now() - this.#beganAt) / 1_000;
  }
}
