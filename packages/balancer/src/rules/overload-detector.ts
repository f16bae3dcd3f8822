/** A node is judged in periods of at least this length. Each ends with a response, so a block is one period however long it lasts. */
const periodMs = 1_000;
/** So many periods in a row make a verdict. A block alone fills one. */
const periodsMin = 2;
/** More requests arrive than are served if the surplus is above this share of those served, and above `fewRequests`. */
const [surplusShare, fewRequests] = [0.15, 2];

interface Period {
  readonly fromMs: number;
  /** The requests in flight at its beginning, whether they wait in the line or not, and the most of them since. */
  readonly first: number;
  peak: number;
  served: number;
  givenUp: number;
}

const newPeriod = (first: number, fromMs: number): Period => ({ fromMs, first, peak: first, served: 0, givenUp: 0 });

/**
 * Finds an overload: for seconds, more requests arrive than a working node serves. A blocked node serves none, and its line shrinks once it
 * works again. A crowd whose users each wait for their last response keeps the line at one length. Neither is an overload.
 */
export class OverloadDetector {
  /** Null while no request waits and there is no overload. */
  #period: Period | null = null;
  /** Null in the first period, in which a whole crowd may arrive. */
  #lastPeak: number | null = null;
  /** The last periods in a row in which more arrived than were served, and those in which the line did not shrink. */
  #growing = 0;
  #standing = 0;
  #isOverloaded = false;

  /** Only now may requests be dropped or served out of turn. */
  get isOverloaded(): boolean {
    return this.#isOverloaded;
  }

  /** An overload, or a crowd, keeps requests waiting for a working node. The operator is told of both. */
  get isSaturated(): boolean {
    return this.#isOverloaded || this.#standing >= periodsMin;
  }

  get isWatching(): boolean {
    return this.#period !== null;
  }

  /** A request has come to the line. `inFlight`: all requests for the node. */
  countWaiting(inFlight: number, nowMs: number): void {
    this.#period ??= newPeriod(inFlight, nowMs);
    this.#period.peak = Math.max(this.#period.peak, inFlight);
  }

  /** A client has left while its request waited. */
  countGivenUp(): void {
    if (this.#period !== null) this.#period.givenUp += 1;
  }

  /** The node has responded. `waitMs`: how long the oldest request has been in the line. */
  countResponse(inFlight: number, waitMs: number, nowMs: number): void {
    const period = this.#period;
    if (period === null) return;
    period.served += 1;
    if (nowMs - period.fromMs >= periodMs) this.#judge(period, inFlight, waitMs >= periodMs, nowMs);
  }

  /** No request waits. That ends whatever the line has shown. */
  reset(): void {
    this.#period = null;
    this.#lastPeak = null;
    this.#growing = 0;
    this.#standing = 0;
    this.#isOverloaded = false;
  }

  #judge({ first, peak, served, givenUp }: Period, inFlight: number, isLong: boolean, nowMs: number): void {
    // The users of a crowd move in waves, which raise no peak. After a block the peak is high, but the line shrinks.
    const growth = this.#lastPeak === null ? null : Math.min(peak - this.#lastPeak, inFlight - first);
    const notable = surplusShare * served + fewRequests;
    this.#lastPeak = peak;
    this.#period = newPeriod(inFlight, nowMs);
    if (growth === null) return;
    // A small surplus shows only when the wait has grown so long that many clients give up.
    const isGrowing = growth > notable || (growth > 0 && givenUp > notable);
    this.#growing = isGrowing ? this.#growing + 1 : 0;
    this.#standing = isLong && growth > -notable ? this.#standing + 1 : 0;
    // In an overload the requests of clients that give up are dropped, so the line stops growing.
    this.#isOverloaded = this.#isOverloaded
      ? Math.max(0, growth) + givenUp > notable
      : isLong && this.#growing >= periodsMin;
  }
}
