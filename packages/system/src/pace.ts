/** The interval of the timer that the periodic tasks of a process share. Separate timers would wake it far more often. */
const turnMs = 50;
/** The same in a quiet cluster. These turns expire sessions and report memory; nothing that a user waits for depends on them. */
export const quietTurnMs = 10_000;
/** Work brings the next turn of a quiet cluster forward, but not closer to the last one than this. */
export const quietTurnMsMin = 1_000;
/** A process that gathers so many batches of work within `quietTurnMsMin` is active. */
export const activeFromBatches = 20;
/** The weight of the last turn in the mean delay. */
const lastTurnWeight = 1 / 4;

interface PeriodicTask {
  readonly ms: number;
  readonly act: () => void;
  /** Its own timer, if it runs more often than turns come. */
  timer?: NodeJS.Timeout;
}

/**
 * Runs the periodic tasks of a process at one of two paces. In an active cluster each task has its own interval. A quiet cluster has nothing
 * to do but serve a moderate number of requests, so all tasks run together: every `quietTurnMs`, or sooner when a batch of work has
 * gathered. No timer keeps the process alive.
 */
export class Pace {
  readonly #tasks = new Set<PeriodicTask>();
  readonly #listeners = new Set<(isQuiet: boolean) => void>();
  #timer: NodeJS.Timeout | undefined;
  #turn = 0;
  #isQuiet = false;
  #wasActive = false;
  /** When the next turn should come, on the monotonic clock. */
  #dueAtMs = Number.POSITIVE_INFINITY;
  #lagMs = 0;
  #waitMs = 0;
  /** The batches of work since the last quiet turn or, while the process is active, in the current `quietTurnMsMin`. */
  #batches = 0;
  #wokeAtMs = Number.NEGATIVE_INFINITY;
  readonly #quietMs: number;
  #soonTimer: NodeJS.Timeout | undefined;
  /** Called once when there is work for a turn. The turns of all processes come together, so a worker or balancer asks its supervisor. */
  onTurnDue = (): void => this.takeTurnSoon();

  constructor(quietMs = quietTurnMs) {
    this.#quietMs = quietMs;
  }

  /** For how long the process has not been quiet. */
  get awakeMs(): number {
    return this.#isQuiet ? 0 : performance.now() - this.#wokeAtMs;
  }

  get isQuiet(): boolean {
    return this.#isQuiet;
  }

  /** The mean delay of the last turns. A request waits about as long before this process reads it. */
  get waitMs(): number {
    return this.#isQuiet ? 0 : this.#waitMs;
  }

  /** Calls `act` every `ms` until the returned function is called. Intervals from 50 ms are rounded to whole turns. */
  every(ms: number, act: () => void): () => void {
    const task: PeriodicTask = { ms, act };
    this.#tasks.add(task);
    this.#startOwnTimer(task);
    if (this.#tasks.size === 1) this.#startTurns();
    return () => {
      clearInterval(task.timer);
      if (this.#tasks.delete(task) && this.#tasks.size === 0) this.#startTurns();
    };
  }

  /** Counts work that the tasks have to follow up, such as requests or bytes. A whole batch, of `batchSize`, is worth a turn. */
  addWork(amount: number, batchSize = 1): void {
    const hadBatch = this.#batches >= 1;
    this.#batches += amount / batchSize;
    if (this.#batches >= activeFromBatches) this.markActive();
    else if (this.#isQuiet && !hadBatch && this.#batches >= 1) this.onTurnDue();
  }

  /** Asks for a turn as a batch of work does, but keeps the cluster quiet however often it is called. */
  requestTurn(): void {
    if (this.#isQuiet && this.#batches < 1) this.addWork(1);
  }

  /** Runs all tasks now. In a quiet cluster the time until the next turn begins again. */
  takeTurn(): void {
    if (this.#isQuiet) this.#startTurns();
    this.#runTurn(true);
  }

  /** In a quiet cluster, takes a turn as soon as `quietTurnMsMin` has passed since the last one. */
  takeTurnSoon(): void {
    if (!this.#isQuiet || this.#tasks.size === 0) return;
    const leftMs = this.#dueAtMs - this.#quietMs + quietTurnMsMin - performance.now();
    this.#soonTimer ??= setTimeout(() => this.takeTurn(), Math.max(0, leftMs)).unref();
  }

  /** Says that there is work for which the tasks must run at their usual intervals. */
  markActive(): void {
    this.#wasActive = true;
    if (this.#isQuiet) this.setQuiet(false);
  }

  /** Whether `markActive` was called since the last call of this method. */
  consumeActivity(): boolean {
    const wasActive = this.#wasActive;
    this.#wasActive = false;
    return wasActive;
  }

  /** Activity that nobody has consumed yet keeps the usual pace, because the caller has decided without knowing of it. */
  setQuiet(isQuiet: boolean): void {
    if (isQuiet === this.#isQuiet || (isQuiet && this.#wasActive)) return;
    this.#isQuiet = isQuiet;
    // After a quiet time all tasks are due in the first turn. It does not come at once, so that the first request need not wait for it.
    this.#turn = 0;
    this.#wokeAtMs = performance.now();
    this.#startTurns();
    for (const task of this.#tasks) this.#startOwnTimer(task);
    for (const listener of this.#listeners) listener(isQuiet);
    if (this.#isQuiet) this.#runTurn(true);
  }

  /** Calls the listener when the process becomes quiet, and when it wakes, until the returned function is called. */
  onChange(listener: (isQuiet: boolean) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Records a delay of the event loop that something other than a turn has shown. */
  recordLag(lagMs: number): void {
    this.#lagMs = Math.max(this.#lagMs, lagMs);
  }

  /**
   * The longest delay of a turn since the last call, which shows how long the event loop was blocked. Node's `monitorEventLoopDelay` is not
   * used, because it drops the first delay after each reset, and has a timer of its own.
   */
  consumeLagMs(): number {
    const lagMs = Math.max(this.#lagMs, performance.now() - this.#dueAtMs);
    this.#lagMs = 0;
    return lagMs;
  }

  #startOwnTimer(task: PeriodicTask): void {
    clearInterval(task.timer);
    if (task.ms < turnMs && !this.#isQuiet) task.timer = setInterval(task.act, task.ms).unref();
  }

  #startTurns(): void {
    clearInterval(this.#timer);
    clearTimeout(this.#soonTimer);
    this.#soonTimer = undefined;
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    if (this.#tasks.size === 0) return;
    const ms = this.#isQuiet ? this.#quietMs : turnMs;
    this.#dueAtMs = performance.now() + ms;
    this.#timer = setInterval(() => {
      const nowMs = performance.now();
      // The kernel lets a long timer be late by a share of its length, which is no delay of the event loop.
      const lateMs = this.#isQuiet ? 0 : Math.max(0, nowMs - this.#dueAtMs);
      this.recordLag(lateMs);
      this.#waitMs += lastTurnWeight * (lateMs - this.#waitMs);
      this.#dueAtMs = nowMs + ms;
      this.#runTurn(this.#isQuiet);
    }, ms).unref();
  }

  #runTurn(isWhole: boolean): void {
    const turn = isWhole ? 0 : this.#turn++;
    if (turn % (quietTurnMsMin / turnMs) === 0) this.#batches = 0;
    for (const { ms, act } of this.#tasks) {
      if (!isWhole && (ms < turnMs || turn % Math.round(ms / turnMs) !== 0)) continue;
      try {
        act();
      } catch (error) {
        // Rethrow later, so that the other tasks still run if the app handles uncaught errors.
        setImmediate(() => {
          throw error;
        });
      }
    }
  }
}

/**
 * The pace of a worker or a balancer. A supervisor has its own, because a program may run several clusters. The supervisor asks
 * for the quiet turns of the others, so their own timers are only a fallback.
 */
export const processPace = new Pace(1.05 * quietTurnMs);

/** `Pace.every` of `processPace`. */
export const every = (ms: number, act: () => void): (() => void) => processPace.every(ms, act);
