/** What tells the clients of two requests apart. */
export interface Sender {
  readonly session: string | null;
  /** The client's address, also behind a trusted proxy. */
  readonly address: string;
  /** Its Authorization, or else its cookies. */
  readonly credentials: string | null;
}

/**
 * Only two sessions or two addresses prove two clients. Different credentials do not, because cookies and signed tokens change from one
 * request to the next.
 */
export const mayBeOneClient = (one: Sender, other: Sender): boolean =>
  one.session !== null && other.session !== null
    ? one.session === other.session
    : one.address === other.address || (one.credentials !== null && one.credentials === other.credentials);

/** What decides the place of a request in a line. */
export interface Arrival extends Sender {
  readonly isWrite: boolean;
  /** When the balancer had read it. A request that has waited elsewhere, as for a start, keeps this time. */
  readonly receivedMs: number;
  /** How long its connection may have waited in the port's backlog. */
  readonly backlogMs: number;
}

/** The wait in the port's backlog counts up to this time. */
const backlogMsMax = 1_000;
/** A client that still waits after this time has shown that it can use a late response. */
const patientMs = 10_000;
/** One request in so many is that of a patient client, so that an overload starves nobody. */
const patientEvery = 4;

/** A request in a `WaitingLine`. Only the line changes its links. */
export class Waiter<Item> {
  older: Waiter<Item> | null = null;
  newer: Waiter<Item> | null = null;
  readonly item: Item;
  readonly arrival: Arrival;
  /** When it came to the line. */
  readonly sinceMs: number;
  /** The time that decides its place among the requests of other clients. */
  readonly placeMs: number;

  constructor(item: Item, arrival: Arrival, sinceMs: number) {
    this.item = item;
    this.arrival = arrival;
    this.sinceMs = sinceMs;
    this.placeMs = arrival.receivedMs - Math.min(arrival.backlogMs, backlogMsMax);
  }
}

/**
 * The order in which waiting requests go to a node. The oldest goes first. That is fair to a crowd whose users each wait for their last
 * response, however long the line is. But in an overload all would wait until they give up. Then the newest goes first (adaptive LIFO;
 * Maurer, "Fail at Scale", 2015), unless it has to follow an earlier write of its client.
 */
export class WaitingLine<Item> {
  #oldest: Waiter<Item> | null = null;
  #newest: Waiter<Item> | null = null;
  /** Requests that go before all others, in their order. */
  readonly #urgent = new Set<Waiter<Item>>();
  /** The other writes of each session in their order, and the number of those without one. They spare an overload a walk along the line. */
  readonly #writes = new Map<string, Waiter<Item>[]>();
  #anonymousWrites = 0;
  #size = 0;
  #sent = 0;

  get isEmpty(): boolean {
    return this.#size === 0;
  }

  get size(): number {
    return this.#size;
  }

  /** How long the first request has been in the line. */
  waitMs(nowMs: number): number {
    const [urgent] = this.#urgent;
    return nowMs - Math.min(this.#oldest?.sinceMs ?? nowMs, urgent?.sinceMs ?? nowMs);
  }

  add(waiter: Waiter<Item>, isUrgent: boolean): void {
    this.#size += 1;
    if (isUrgent) return void this.#urgent.add(waiter);
    if (waiter.arrival.isWrite) this.#addWrite(waiter);
    let older = this.#newest;
    for (let other = older; other !== null && mayOvertake(waiter, other); other = other.older)
      if (overtakes(waiter, other)) older = other.older;
    const newer = older === null ? this.#oldest : older.newer;
    waiter.older = older;
    waiter.newer = newer;
    if (older === null) this.#oldest = waiter;
    else older.newer = waiter;
    if (newer === null) this.#newest = waiter;
    else newer.older = waiter;
  }

  /** The request that should go next. It stays in the line until `remove`. */
  next(isOverloaded: boolean, nowMs: number): Waiter<Item> | null {
    const [urgent] = this.#urgent;
    if (urgent !== undefined) return urgent;
    let next = this.#newest;
    const isPatientsTurn = this.#sent % patientEvery === 0 && this.waitMs(nowMs) > patientMs;
    if (!isOverloaded || next === null || isPatientsTurn) return this.#oldest;
    const { session, isWrite } = next.arrival;
    if (session === null && !isWrite) return next;
    if (session !== null && this.#anonymousWrites === 0) return this.#writes.get(session)?.[0] ?? next;
    for (let older = next.older; older !== null; older = older.older)
      if (mustFollow(next.arrival, older.arrival)) next = older;
    return next;
  }

  remove(waiter: Waiter<Item>): void {
    this.#size -= 1;
    if (this.#urgent.delete(waiter)) return;
    if (waiter.arrival.isWrite) this.#removeWrite(waiter);
    const { older, newer } = waiter;
    if (older === null) this.#oldest = newer;
    else older.newer = newer;
    if (newer === null) this.#newest = older;
    else newer.older = older;
    waiter.older = null;
    waiter.newer = null;
  }

  /** A request has gone from the line to the node. */
  countSent(): void {
    this.#sent += 1;
  }

  list(): readonly Waiter<Item>[] {
    const all = [...this.#urgent];
    for (let waiter = this.#oldest; waiter !== null; waiter = waiter.newer) all.push(waiter);
    return all;
  }

  #addWrite(waiter: Waiter<Item>): void {
    const { session } = waiter.arrival;
    if (session === null) this.#anonymousWrites += 1;
    else {
      const own = this.#writes.get(session) ?? [];
      own.splice(own.findLastIndex((other) => !overtakes(waiter, other)) + 1, 0, waiter);
      this.#writes.set(session, own);
    }
  }

  #removeWrite(waiter: Waiter<Item>): void {
    const { session } = waiter.arrival;
    if (session === null) this.#anonymousWrites -= 1;
    else {
      const own = this.#writes.get(session) ?? [];
      own.splice(own.indexOf(waiter), 1);
      if (own.length === 0) this.#writes.delete(session);
    }
  }
}

/** The requests of one client stand in the order in which the balancer has read them. */
const overtakes = <Item>({ arrival, placeMs }: Waiter<Item>, other: Waiter<Item>): boolean =>
  mayBeOneClient(arrival, other.arrival) ? arrival.receivedMs < other.arrival.receivedMs : placeMs < other.placeMs;

/** Whether it overtakes that request, or may have to overtake one that the backlog's credit has put behind that one. */
const mayOvertake = <Item>(waiter: Waiter<Item>, other: Waiter<Item>): boolean =>
  overtakes(waiter, other) || waiter.arrival.receivedMs < other.arrival.receivedMs;

/** The order that holds even in an overload: no request overtakes a write of its session, and no write one that may be its client's. */
const mustFollow = (later: Arrival, earlier: Arrival): boolean =>
  earlier.isWrite &&
  mayBeOneClient(later, earlier) &&
  (later.isWrite || (later.session !== null && earlier.session !== null));
