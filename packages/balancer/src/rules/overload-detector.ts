/** A node is judged in periods of at least this length, each of which ends with a response. One that is silent for as long is blocked. */
const periodMs = 1_000;
/** So many periods in a row make a verdict. A block fills only one, however long it lasts. */
const periodsMin = 2;
/** More requests arrive than are served if the surplus is above this share of those served, plus `fewRequests`. */
const [surplusShare, fewRequests] = [0.15, 2];
/** An overload makes many requests wait long. A few slow pages do not, and neither does a surplus of long polls. */
const [manyRequests, longWaitMs] = [32, 500];

interface Period {
  readonly fromMs: number;
  /** The fewest requests in flight, whether they wait in the line or not. It stays low as long as the node catches up now and then. */
  least: number;
  longestWaitMs: number;
  served: number;
  givenUp: number;
}

const newPeriod = (least: number, fromMs: number): Period => ({
  fromMs,
  least,
  longestWaitMs: 0,
  served: 0,
  givenUp: 0,
});

/**
 * Finds an overload: for seconds, more requests arrive than a working node serves. A blocked node serves none, and its line shrinks once it
 * works again. A crowd whose users each wait for their last response keeps the line at one length. Neither is an overload.
 */
export class OverloadDetector {
  /** Null while no requests wait. */
  #period: Period | null = null;
  /** That of the period before. Null in the first one. */
  #lastLeast: number | null = null;
  #respondedAtMs = 0;
  /** The last periods in a row in which more arrived than were served, and those in which a long line did not shrink. */
  #growing = 0;
  #standing = 0;
  #isOverloaded = false;

  /** Only now may requests be dropped, paced or served out of turn. */
  isOverloaded(nowMs: number): boolean {
    return this.#isOverloaded && nowMs - this.#respondedAtMs < periodMs;
  }

  /** At the last response, an overload or a crowd kept requests waiting. The operator is told of both. */
  get isSaturated(): boolean {
    return this.#isOverloaded || this.#standing >= periodsMin;
  }

  get isWatching(): boolean {
    return this.#period !== null;
  }

  /** A request has come to an empty line. `inFlight`: all requests for the node. */
  beginLine(inFlight: number, nowMs: number): void {
    if (this.#period !== null && nowMs - this.#respondedAtMs < periodMs) return;
    this.#reset();
    this.#period = newPeriod(inFlight, nowMs);
    this.#respondedAtMs = nowMs;
  }

  /** A client has left before its response began. */
  countGivenUp(): void {
    if (this.#period !== null) this.#period.givenUp += 1;
  }

  /** The node has served a request. `waitMs`: how long the oldest request has been in the line. */
  countServed(inFlight: number, waitMs: number, nowMs: number): void {
    const period = this.#period;
    if (period === null) return;
    const wasBlocked = nowMs - this.#respondedAtMs >= periodMs;
    this.#respondedAtMs = nowMs;
    period.served += 1;
    period.least = Math.min(period.least, inFlight);
    period.longestWaitMs = Math.max(period.longestWaitMs, waitMs);
    if (nowMs - period.fromMs < periodMs) return;
    this.#judge(period, wasBlocked);
    if (period.longestWaitMs === 0) this.#reset();
    else this.#period = newPeriod(inFlight, nowMs);
  }

  #judge({ least, longestWaitMs, served, givenUp }: Period, wasBlocked: boolean): void {
    const growth = least - (this.#lastLeast ?? least);
    const notable = surplusShare * served + fewRequests;
    this.#lastLeast = least;
    // A small surplus shows only when the wait has grown so long that many clients give up.
    const isGrowing = growth > notable || (growth > 0 && givenUp > notable);
    this.#growing = isGrowing && !wasBlocked ? this.#growing + 1 : 0;
    this.#standing = !wasBlocked && longestWaitMs >= periodMs && growth > -notable ? this.#standing + 1 : 0;
    // In an overload the requests of clients that give up are dropped, so the line stops growing.
    const goesOn = this.#isOverloaded && !wasBlocked && Math.max(0, growth) + givenUp > notable;
    const begins = this.#growing >= periodsMin && least >= manyRequests && longestWaitMs >= longWaitMs;
    this.#isOverloaded = goesOn || begins;
  }

  #reset(): void {
    this.#period = null;
    this.#lastLeast = null;
    this.#growing = 0;
    this.#standing = 0;
    this.#isOverloaded = false;
  }
}
