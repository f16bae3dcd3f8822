/** The interval of the timer that the periodic tasks of a process share. Separate timers would wake it far more often. */
const turnMs = 50;
/** The same in an idle cluster. These turns expire sessions and report memory; nothing that a user waits for depends on them. */
export const idleTurnMs = 10_000;
/** Work brings the next turn of an idle cluster forward, but not closer to the last one than this. */
export const idleTurnMsMin = 1_000;
/** A process that has work for so many turns within `idleTurnMsMin` is active. */
export const activeFromWork = 20;
/** The weight of the last turn in the mean delay. */
const lastTurnWeight = 1 / 4;

interface PeriodicTask {
  readonly ms: number;
  readonly act: () => void;
  /** Its own timer, if it runs more often than turns come. */
  timer?: NodeJS.Timeout;
}

/**
 * The periodic tasks of a process. While the cluster is idle they all run together, in a turn that comes after `idleTurnMs` or when enough
 * work has gathered. A cluster that only serves a moderate number of requests is idle. No timer keeps the process alive.
 */
export class Pace {
  readonly #tasks = new Set<PeriodicTask>();
  readonly #listeners = new Set<(isIdle: boolean) => void>();
  #timer: NodeJS.Timeout | undefined;
  #turn = 0;
  #isIdle = false;
  #wasActive = false;
  /** When the next turn should come, on the monotonic clock. */
  #dueAtMs = Number.POSITIVE_INFINITY;
  #lagMs = 0;
  #waitMs = 0;
  /** The work since the last idle turn or, while the process is active, in the current `idleTurnMsMin`. */
  #work = 0;
  #wokeAtMs = Number.NEGATIVE_INFINITY;
  readonly #idleMs: number;
  #soonTimer: NodeJS.Timeout | undefined;
  /** Called once when there is work for a turn. The turns of all processes come together, so a worker or balancer asks its supervisor. */
  onTurnDue = (): void => this.takeTurnSoon();

  constructor(idleMs = idleTurnMs) {
    this.#idleMs = idleMs;
  }

  /** For how long the process has not been idle. */
  get awakeMs(): number {
    return this.#isIdle ? 0 : performance.now() - this.#wokeAtMs;
  }

  get isIdle(): boolean {
    return this.#isIdle;
  }

  /** The mean delay of the last turns. A request waits about as long before this process reads it. */
  get waitMs(): number {
    return this.#isIdle ? 0 : this.#waitMs;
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

  /** Counts work that the tasks have to follow up, such as a request. The unit is what one turn is worth running for. */
  addWork(turns: number): void {
    const before = this.#work;
    this.#work += turns;
    if (this.#work >= activeFromWork) this.markActive();
    else if (this.#isIdle && before < 1 && this.#work >= 1) this.onTurnDue();
  }

  /** Runs all tasks now. In an idle cluster the time until the next turn begins again. */
  takeTurn(): void {
    if (this.#isIdle) this.#startTurns();
    this.#runTurn(true);
  }

  /** In an idle cluster, takes a turn as soon as `idleTurnMsMin` has passed since the last one. */
  takeTurnSoon(): void {
    if (!this.#isIdle || this.#tasks.size === 0) return;
    const leftMs = this.#dueAtMs - this.#idleMs + idleTurnMsMin - performance.now();
    this.#soonTimer ??= setTimeout(() => this.takeTurn(), Math.max(0, leftMs)).unref();
  }

  /** Says that there is work for which the tasks must run at their usual intervals. */
  markActive(): void {
    this.#wasActive = true;
    if (this.#isIdle) this.setIdle(false);
  }

  /** Whether `markActive` was called since the last call of this method. */
  consumeActivity(): boolean {
    const wasActive = this.#wasActive;
    this.#wasActive = false;
    return wasActive;
  }

  /** Activity that nobody has consumed yet keeps the usual pace, because the caller has decided without knowing of it. */
  setIdle(isIdle: boolean): void {
    if (isIdle === this.#isIdle || (isIdle && this.#wasActive)) return;
    this.#isIdle = isIdle;
    // After an idle time all tasks are due in the first turn. It does not come at once, so that the first request need not wait for it.
    this.#turn = 0;
    this.#wokeAtMs = performance.now();
    this.#startTurns();
    for (const task of this.#tasks) this.#startOwnTimer(task);
    for (const listener of this.#listeners) listener(isIdle);
    if (this.#isIdle) this.#runTurn(true);
  }

  /** Calls the listener when the process becomes idle, and when it wakes, until the returned function is called. */
  onChange(listener: (isIdle: boolean) => void): () => void {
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
    if (task.ms < turnMs && !this.#isIdle) task.timer = setInterval(task.act, task.ms).unref();
  }

  #startTurns(): void {
    clearInterval(this.#timer);
    clearTimeout(this.#soonTimer);
    this.#soonTimer = undefined;
    this.#dueAtMs = Number.POSITIVE_INFINITY;
    if (this.#tasks.size === 0) return;
    const ms = this.#isIdle ? this.#idleMs : turnMs;
    this.#dueAtMs = performance.now() + ms;
    this.#timer = setInterval(() => {
      const nowMs = performance.now();
      // The kernel lets a long timer be late by a share of its length, which is no delay of the event loop.
      const lateMs = this.#isIdle ? 0 : Math.max(0, nowMs - this.#dueAtMs);
      this.recordLag(lateMs);
      this.#waitMs += lastTurnWeight * (lateMs - this.#waitMs);
      this.#dueAtMs = nowMs + ms;
      this.#runTurn(this.#isIdle);
    }, ms).unref();
  }

  #runTurn(isWhole: boolean): void {
    const turn = isWhole ? 0 : this.#turn++;
    if (turn % (idleTurnMsMin / turnMs) === 0) this.#work = 0;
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
 * for the idle turns of the others, so their own timers are only a fallback.
 */
export const processPace = new Pace(1.05 * idleTurnMs);

/** `Pace.every` of `processPace`. */
export const every = (ms: number, act: () => void): (() => void) => processPace.every(ms, act);
