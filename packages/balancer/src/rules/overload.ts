/** A node is judged in periods. Each lasts this long at least, and ends only when the node has sent so many responses in it. */
const [periodMs, responsesMin] = [1_000, 4];
/** A backlog grows in a period if it rises by more than this share of the responses, plus `fewRequests`. */
const [growthShare, fewRequests] = [0.05, 2];
/** So many periods in a row show a node that falls behind. A block fills only one, however long it lasts. */
const periodsMin = 2;
/** Clients give up if so many do in one period, and at least this share of the responses in the period before. */
const [givenUpMin, givenUpShare] = [4, 0.1];
/** They must also be so many times as many as the clients that have waited longer than they, whom plain Node would still serve. */
const majorityFactor = 4;
/** A client that leaves sooner than this has changed its mind. */
const waitedMsMin = 1_000;
/** A request that has taken so many times as long as the node's newest response waits for something else, as a long poll does. */
const overtakenFactor = 4;
/** The requests that were admitted before an overload are over within so many times the time for which clients wait. */
const clearingFactor = 3;
/** An overload ends when it has not shown for this long. */
const calmMs = 3_000;
/** An admitted request waits for about this share of the time after which clients give up. */
const waitShare = 0.6;
/** A node may always have this many requests. */
const backlogMin = 16;
/** The last request of an experiment waits for about this share of that time. The share rises by the step after an experiment that has shown nothing. */
const [experimentShare, experimentStep] = [1.05, 0.25];

/**
 * Under the limit nobody waits long enough to give up, so refusals cannot show that it is still needed. An experiment raises the limit until the
 * backlog has reached it once. A limit that stayed up until clients give up would lose every request that came in the meantime.
 */
interface LimitExperiment {
  readonly share: number;
  /** The raised limit; 0 once the backlog has reached it. */
  backlogMax: number;
  /** As in a `LoadPeriod`, since the experiment began. */
  givenUp: number;
  patient: number;
}

/** A stretch of a node's work. A request keeps the one in which it was sent, and gives it back when it leaves. */
export class LoadPeriod {
  readonly fromMs: number;
  toMs = Number.POSITIVE_INFINITY;
  /** Its requests that have no response yet, and whether they are part of the backlog. */
  pending = 0;
  isInBacklog = true;
  /** The smallest backlog. It stays low as long as the node catches up now and then. */
  least: number;
  responses = 0;
  busyResponses = 0;
  refused = 0;
  givenUp = 0;
  /** The sum and the longest of the times after which they have given up. */
  givenUpMs = 0;
  longestMs = 0;
  /** Responses whose clients have waited longer than those who give up. */
  patient = 0;

  constructor(fromMs: number, backlog: number) {
    this.fromMs = fromMs;
    this.least = backlog;
  }
}

/**
 * Decides whether a node gets a new request. It is overloaded only if three facts hold together: its event loop is busy, it goes on
 * responding and yet falls behind, and its clients give up. Its backlog is then limited to what it serves well before they do.
 *
 * Refusing a request that would have been served in time is the worse error. So the limit lapses unless it shows again and again that it
 * is needed and that it helps.
 */
export class OverloadRule {
  readonly #listWaiting: () => readonly number[];
  /** The requests that wait for the node's event loop. */
  #backlog = 0;
  #period = new LoadPeriod(0, 0);
  #last = this.#period;
  /** The ended periods whose requests are part of the backlog. */
  #counted: readonly LoadPeriod[] = [];
  /** The last periods in a row in which the node was busy and its backlog grew, `periodsMin` at most. */
  #growing: readonly LoadPeriod[] = [];
  #respondedAtMs = 0;
  /** When the newest request with a response was sent. */
  #newestSentMs = 0;
  /** After how long clients have given up lately, on average. */
  #clientTimeoutMs = Number.POSITIVE_INFINITY;
  #backlogMax = 0;
  #limitedUntilMs = 0;
  /** Since the limit was set, there has been a period in which few clients gave up. */
  #hasHelped = false;
  #experiment: LimitExperiment | null = null;
  /** When the requests of the last experiment, or those from before the limit, are over. */
  #clearedAtMs = 0;

  /** `listWaiting`: when each request was sent whose client still waits for its response. */
  constructor(listWaiting: () => readonly number[]) {
    this.#listWaiting = listWaiting;
  }

  /** False: the request is to be refused. */
  admits(nowMs: number): boolean {
    const isWorking = nowMs - this.#respondedAtMs < this.#clientTimeoutMs;
    if (nowMs >= this.#limitedUntilMs || !isWorking || this.#backlog < this.#backlogMax) return true;
    const experiment = this.#experiment;
    if (experiment !== null && experiment.backlogMax > 0) {
      if (this.#backlog < experiment.backlogMax) return true;
      experiment.backlogMax = 0;
      this.#clearedAtMs = nowMs + 2 * this.#clientTimeoutMs;
    }
    this.#period.refused += 1;
    return false;
  }

  /** A request is sent. */
  enter(): LoadPeriod {
    this.#backlog += 1;
    this.#period.pending += 1;
    return this.#period;
  }

  /** Its response has begun, or its connection has ended. */
  leave(period: LoadPeriod): void {
    period.pending -= 1;
    if (period.isInBacklog) this.#backlog -= 1;
    this.#period.least = Math.min(this.#period.least, this.#backlog);
  }

  /** `isBusy`: what the worker says of its event loop. `isAwaited`: the client has not left. */
  countResponse(sentMs: number, isBusy: boolean, isAwaited: boolean, nowMs: number): void {
    const period = this.#period;
    this.#respondedAtMs = nowMs;
    this.#newestSentMs = Math.max(this.#newestSentMs, sentMs);
    period.responses += 1;
    if (isBusy) period.busyResponses += 1;
    if (isAwaited && nowMs - sentMs > this.#clientTimeoutMs) period.patient += 1;
    if (nowMs - period.fromMs >= periodMs && period.responses >= responsesMin) this.#endPeriod(nowMs);
  }

  /** A client has left before its response began. */
  countGivenUp(sentMs: number, nowMs: number): void {
    const waitedMs = nowMs - sentMs;
    const isBlocked = this.#respondedAtMs <= sentMs;
    if (waitedMs < waitedMsMin || isBlocked || this.#isOvertaken(sentMs, nowMs)) return;
    const period = this.#period;
    period.givenUp += 1;
    period.givenUpMs += waitedMs;
    period.longestMs = Math.max(period.longestMs, waitedMs);
    this.#clientTimeoutMs = period.givenUpMs / period.givenUp;
    if (nowMs < this.#limitedUntilMs || this.#growing.length < periodsMin || !this.#clientsGiveUp) return;
    if (period.givenUp >= majorityFactor * this.#countPatient(nowMs)) this.#limit(this.#growing, nowMs);
  }

  /** The clients that have waited longer than those who give up, whether they have got their response by now or not. */
  #countPatient(nowMs: number): number {
    const { patient, longestMs } = this.#period;
    // A request that a much newer one has passed may be a long poll.
    const fromMs = this.#newestSentMs - this.#clientTimeoutMs / 2;
    const isPatient = (sentMs: number): boolean => nowMs - sentMs > longestMs && sentMs > fromMs;
    return this.#last.patient + patient + this.#listWaiting().filter(isPatient).length;
  }

  get #clientsGiveUp(): boolean {
    return this.#period.givenUp >= Math.max(givenUpMin, givenUpShare * this.#last.responses);
  }

  #isOvertaken(sentMs: number, nowMs: number): boolean {
    return nowMs - sentMs > overtakenFactor * (nowMs - this.#newestSentMs);
  }

  /** How many requests the node serves in the time for which clients wait. `periods`: those that show how quickly it serves. */
  #countServedInTime(periods: readonly LoadPeriod[]): number {
    let [responses, tookMs] = [0, 0];
    for (const period of periods) {
      responses += period.responses;
      tookMs += period.toMs - period.fromMs;
    }
    return (responses / tookMs) * this.#clientTimeoutMs;
  }

  #limit(periods: readonly LoadPeriod[], nowMs: number): void {
    this.#backlogMax = Math.max(backlogMin, waitShare * this.#countServedInTime(periods));
    this.#clearedAtMs = nowMs + clearingFactor * this.#clientTimeoutMs;
    this.#limitedUntilMs = this.#clearedAtMs;
    this.#experiment = null;
    this.#hasHelped = false;
  }

  /** Call at the end of a period in which the node was busy, and requests were refused or an experiment's backlog grew. */
  #renewLimit(nowMs: number): void {
    if (!this.#clientsGiveUp) {
      this.#hasHelped = true;
      this.#limitedUntilMs = Math.max(this.#limitedUntilMs, nowMs + calmMs);
      if (nowMs >= this.#clearedAtMs) this.#raiseLimit();
    } else if (this.#hasHelped) this.#limit([this.#period], nowMs);
  }

  /** Ends the limit if the clients of the last experiment have waited. Otherwise begins the next experiment. */
  #raiseLimit(): void {
    const last = this.#experiment;
    if (last !== null && last.givenUp < givenUpShare * last.patient) {
      this.#limitedUntilMs = 0;
      return;
    }
    const share = last !== null && last.givenUp < givenUpMin ? last.share + experimentStep : experimentShare;
    const backlogMax = share * this.#countServedInTime([this.#last, this.#period]);
    this.#experiment = { share, backlogMax, givenUp: 0, patient: 0 };
    this.#clearedAtMs = Number.POSITIVE_INFINITY;
  }

  #endPeriod(nowMs: number): void {
    const period = this.#period;
    period.toMs = nowMs;
    const isBusy = 2 * period.busyResponses > period.responses;
    const hasGrown = period.least - this.#last.least > growthShare * period.responses + fewRequests;
    this.#growing = isBusy && hasGrown ? [...this.#growing, period].slice(-periodsMin) : [];
    const experiment = this.#experiment;
    if (experiment !== null) {
      experiment.givenUp += period.givenUp;
      experiment.patient += period.patient;
    }
    const isFilling = experiment !== null && hasGrown && nowMs < this.#limitedUntilMs;
    if (isBusy && (period.refused > 0 || isFilling)) this.#renewLimit(nowMs);
    for (const earlier of this.#counted) {
      earlier.isInBacklog = earlier.pending > 0 && !this.#isOvertaken(earlier.toMs, nowMs);
      if (!earlier.isInBacklog) this.#backlog -= earlier.pending;
    }
    this.#counted = [...this.#counted.filter(({ isInBacklog }) => isInBacklog), period];
    this.#last = period;
    this.#period = new LoadPeriod(nowMs, this.#backlog);
  }
}
