/** A request in a `WaitingLine`. Only the line changes its links. */
export class Waiter<Item> {
  older: Waiter<Item> | null = null;
  newer: Waiter<Item> | null = null;
  readonly item: Item;
  /** Requests with the same key keep their order. Null: the request has no session. */
  readonly key: string | null;
  readonly sinceMs: number;
  /** The time that decides its place. The wait of its connection in the port's backlog counts, up to `standingMs`. */
  readonly placeMs: number;

  constructor(item: Item, key: string | null, sinceMs: number, backlogMs = 0) {
    this.item = item;
    this.key = key;
    this.sinceMs = sinceMs;
    this.placeMs = sinceMs - Math.min(backlogMs, standingMs);
  }
}

/** The line is judged once in each period of this length. A request that has waited so long shows an overload. */
export const standingMs = 1_000;
/** More requests arrive than are served if the surplus is above this share of those served. */
const surplusShare = 0.15;
/** A client that still waits after this time has shown that it can use a late response. */
const patientMs = 10_000;
/** One request in so many is that of a patient client, so that an overload starves nobody. */
const patientEvery = 4;

/**
 * The order in which waiting requests go to a node. The oldest goes first. That is fair to a crowd whose users each wait for their last
 * response, however long the line is. But if the line stands and more arrive than are served, all would wait until they give up. Then the
 * newest goes first (adaptive LIFO; Maurer, "Fail at Scale", 2015).
 */
export class WaitingLine<Item> {
  #oldest: Waiter<Item> | null = null;
  #newest: Waiter<Item> | null = null;
  /** Requests that go before all others, in their order. */
  readonly #urgent = new Set<Waiter<Item>>();
  readonly #byKey = new Map<string, Set<Waiter<Item>>>();
  #size = 0;
  #isNewestFirst = false;
  #period = newPeriod(0);
  /** The most requests in flight during the period before. Null if the line has not stood for a whole period. */
  #lastPeak: number | null = null;

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  get size(): number {
    return this.#size;
  }

  get isNewestFirst(): boolean {
    return this.#isNewestFirst && !this.isEmpty;
  }

  /** How long the first request has been in the line. */
  waitMs(nowMs: number): number {
    const [urgent] = this.#urgent;
    return nowMs - Math.min(this.#oldest?.sinceMs ?? nowMs, urgent?.sinceMs ?? nowMs);
  }

  /** `inFlight`: all requests for the node, whether they wait here or not. */
  add(waiter: Waiter<Item>, isUrgent: boolean, inFlight: number): void {
    if (this.isEmpty) {
      this.#period = newPeriod(waiter.sinceMs);
      this.#lastPeak = null;
      this.#isNewestFirst = false;
    }
    this.#size += 1;
    this.#period.peak = Math.max(this.#period.peak, inFlight);
    if (isUrgent) return void this.#urgent.add(waiter);
    let older = this.#newest;
    // While the newest goes first, an earlier place would be a worse one.
    while (older !== null && !this.#isNewestFirst && overtakes(waiter, older)) older = older.older;
    const newer = older === null ? this.#oldest : older.newer;
    waiter.older = older;
    waiter.newer = newer;
    if (older === null) this.#oldest = waiter;
    else older.newer = waiter;
    if (newer === null) this.#newest = waiter;
    else newer.older = waiter;
    if (waiter.key !== null) this.#byKey.set(waiter.key, (this.#byKey.get(waiter.key) ?? new Set()).add(waiter));
  }

  /** The request that should go next. It stays in the line until `remove`. */
  next(nowMs: number): Waiter<Item> | null {
    if (nowMs - this.#period.fromMs >= standingMs) this.#judge(nowMs);
    if (this.#urgent.size > 0) return firstOf(this.#urgent);
    const newest = this.#newest;
    if (!this.#isNewestFirst || newest === null) return this.#oldest;
    if (this.#period.sent % patientEvery === 0 && this.waitMs(nowMs) > patientMs) return this.#oldest;
    return newest.key === null ? newest : firstOf(this.#byKey.get(newest.key));
  }

  remove(waiter: Waiter<Item>): void {
    this.#size -= 1;
    if (this.#urgent.delete(waiter)) return;
    const { older, newer, key } = waiter;
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    waiter.older = null;
    waiter.newer = null;
    const same = key === null ? undefined : this.#byKey.get(key);
    if (key !== null && same?.delete(waiter) && same.size === 0) this.#byKey.delete(key);
  }

  /** A request has gone from the line to the node. */
  countSent(): void {
    this.#period.sent += 1;
  }

  /** A client that had to wait here has left before its response began. */
  countGivenUp(): void {
    this.#period.givenUp += 1;
  }

  list(): readonly Waiter<Item>[] {
    const all = [...this.#urgent];
    for (let waiter = this.#oldest; waiter !== null; waiter = waiter.newer) all.push(waiter);
    return all;
  }

  /** The first period shows no growth, because a whole crowd may have arrived in it. */
  #judge(nowMs: number): void {
    const { peak, sent, givenUp } = this.#period;
    const growth = this.#lastPeak === null || this.waitMs(nowMs) < standingMs ? 0 : peak - this.#lastPeak;
    this.#isNewestFirst = Math.max(0, growth) + givenUp > surplusShare * sent + 1;
    this.#lastPeak = peak === 0 ? this.#lastPeak : peak;
    this.#period = newPeriod(nowMs);
  }
}

const overtakes = <Item>(waiter: Waiter<Item>, other: Waiter<Item>): boolean =>
  waiter.placeMs < other.placeMs && (waiter.key === null || waiter.key !== other.key);

const newPeriod = (fromMs: number) => ({ fromMs, peak: 0, sent: 0, givenUp: 0 });

const firstOf = <T>(set: ReadonlySet<T> | undefined): T | null => set?.values().next().value ?? null;
