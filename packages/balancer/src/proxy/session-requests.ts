import type { SessionId } from '@limpet/core';
import type { Downstream } from '../http/downstream.ts';

/** So many sessions without requests are remembered at least: to forget each at once, and count it anew, costs more than all the counting. */
const idleMax = 1_000;
/** A session may have so many times its limit of running requests when some of them run long, and so many times the limit may wait. */
const longFactor = 8;

/** The requests of one session. */
interface InFlightRequests {
  /** All that run. */
  running: number;
  /** Those that began since the last call of `look`, and since the call before it; the place is that call's number modulo 2. */
  readonly recent: [number, number];
  /** In order. */
  readonly waiting: Set<() => void>;
}

/**
 * How many requests each session has here: one id sent by a thousand clients must not take its node from everybody else. What runs for
 * longer than a look or two (event streams, long polls) does not count against the others: tabs that each keep one open must not lock
 * their user out.
 */
export class SessionRequests {
  readonly #sessions = new Map<SessionId, InFlightRequests>();
  /** How many of the sessions above have no running request. */
  #idle = 0;
  /** Looks so far. */
  #looks = 0;

  /** Sessions with requests here, and how many. */
  get running(): Iterable<readonly [SessionId, number]> {
    return [...this.#sessions].flatMap(([session, { running }]) => (running > 0 ? [[session, running] as const] : []));
  }

  /** Counts a request until the result is called, however often. Null: the session has `max` already, or others wait. */
  enter(session: SessionId, max: number): (() => void) | null {
    let requests = this.#sessions.get(session);
    if (requests === undefined) {
      requests = { running: 0, recent: [0, 0], waiting: new Set() };
      this.#sessions.set(session, requests);
      this.#idle += 1;
    }
    return requests.waiting.size > 0 || isFull(requests, max) ? null : this.#begin(requests);
  }

  /** The same, behind those who wait already. Null: its turn has not come within `ms`, its client has left, or too many wait. */
  wait(session: SessionId, max: number, ms: number, client: Pick<Downstream, 'onGone'>): Promise<(() => void) | null> {
    const entered = this.enter(session, max);
    const requests = this.#sessions.get(session);
    if (entered !== null || requests === undefined || requests.waiting.size >= longFactor * max)
      return Promise.resolve(entered);
    return new Promise((resolve) => {
      const end = (result: (() => void) | null): void => {
        clearTimeout(timer);
        client.onGone = null;
        requests.waiting.delete(look);
        resolve(result);
      };
      const look = (): void => {
        if (!isFull(requests, max)) end(this.#begin(requests));
      };
      const timer = setTimeout(() => end(null), ms);
      client.onGone = () => end(null);
      requests.waiting.add(look);
    });
  }

  /** To be called once a second. Requests that have run through two calls count as long-running. */
  look(): void {
    this.#looks += 1;
    for (const requests of this.#sessions.values()) {
      requests.recent[this.#looks % 2 === 0 ? 0 : 1] = 0;
      admitWaiting(requests);
    }
  }

  #begin(requests: InFlightRequests): () => void {
    if (requests.running === 0) this.#idle -= 1;
    requests.running += 1;
    const look = this.#looks;
    const at = look % 2 === 0 ? 0 : 1;
    requests.recent[at] += 1;
    let isIn = true;
    return () => {
      if (!isIn) return;
      isIn = false;
      if (this.#looks - look < 2) requests.recent[at] -= 1;
      this.#leave(requests);
    };
  }

  #leave(requests: InFlightRequests): void {
    requests.running -= 1;
    admitWaiting(requests);
    if (requests.running > 0) return;
    this.#idle += 1;
    if (this.#idle > idleMax && 2 * this.#idle > this.#sessions.size) this.#forgetIdle();
  }

  #forgetIdle(): void {
    for (const [session, { running, waiting }] of this.#sessions)
      if (running === 0 && waiting.size === 0) this.#sessions.delete(session);
    this.#idle = 0;
  }
}

const isFull = ({ running, recent }: InFlightRequests, max: number): boolean =>
  recent[0] + recent[1] >= max || running >= longFactor * max;

function admitWaiting({ waiting }: InFlightRequests): void {
  for (const look of waiting) {
    const before = waiting.size;
    look();
    if (waiting.size === before) return;
  }
}
