import { type Member, planRetries, type SessionId, type View } from '@limpet/core';
import { InputTimeout, isOutOfFiles } from '@limpet/system';
import { SessionPlace } from '../rules/session-place.ts';
import { quarantineMax, retriesWaitingMax } from './limits.ts';

export class OpenCounter {
  /** A caller that pairs its own calls may change it directly. */
  count = 0;

  /** Counts one until the result is called. Further calls of the result do nothing. */
  begin(): () => void {
    this.count += 1;
    let isOpen = true;
    return () => {
      if (isOpen) this.count -= 1;
      isOpen = false;
    };
  }
}

export class Semaphore {
  readonly #max: number;
  readonly #taken = new OpenCounter();

  constructor(max: number) {
    this.#max = max;
  }

  get taken(): number {
    return this.#taken.count;
  }

  get isFull(): boolean {
    return this.taken >= this.#max;
  }

  /** Returns a function that releases the permit, or null if none is free. */
  tryAcquire(): (() => void) | null {
    return this.isFull ? null : this.#taken.begin();
  }
}

interface PermitWaiter<Owner> {
  readonly owner: Owner;
  readonly end: (release: (() => void) | null) => void;
}

/** A concurrency limit with a bounded FIFO queue. `Owner`: what the queue knows of those who wait. */
export abstract class ConcurrencyQueue<Owner = void> {
  #taken = 0;
  protected readonly waiting: PermitWaiter<Owner>[] = [];

  protected abstract readonly limit: number;
  protected abstract readonly waitingMax: number;

  get isFull(): boolean {
    return this.waiting.length >= this.waitingMax;
  }

  /** Returns a function that releases the permit, or null if none is free. */
  tryAcquire(): (() => void) | null {
    return this.waiting.length === 0 && this.#taken < this.limit ? this.grant() : null;
  }

  /** Like `tryAcquire`, but waits. Null: `ms` has passed, the queue is full, or the owner was dismissed. */
  acquire(ms: number, owner: Owner): Promise<(() => void) | null> {
    const free = this.tryAcquire();
    if (free !== null || ms <= 0 || this.isFull) return Promise.resolve(free);
    return new Promise((resolve) => {
      const waiter: PermitWaiter<Owner> = {
        owner,
        end: (release) => {
          timer.clear();
          resolve(release);
        },
      };
      const timer = new InputTimeout(() => {
        this.waiting.splice(this.waiting.indexOf(waiter), 1);
        resolve(null);
      }, ms);
      this.waiting.splice(this.indexFor(owner), 0, waiter);
    });
  }

  /** Ends the owner's wait without a permit. */
  dismiss(owner: Owner): void {
    const at = this.waiting.findIndex((waiter) => waiter.owner === owner);
    if (at >= 0) this.waiting.splice(at, 1)[0]?.end(null);
  }

  /** Takes a permit, whatever the limit is. Further calls of the result do nothing. */
  grant(): () => void {
    this.#taken += 1;
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.#taken -= 1;
      this.admitWaiting();
    };
  }

  /** Where the owner joins the queue. */
  protected indexFor(_owner: Owner): number {
    return this.waiting.length;
  }

  protected admitWaiting(): void {
    while (this.waiting.length > 0 && this.#taken < this.limit) this.waiting.shift()?.end(this.grant());
  }
}

/** Runs requests that are suspected of crashing a worker one at a time, so that they cannot crash several workers at once. */
export class CrashQuarantine extends ConcurrencyQueue {
  protected override readonly limit = 1;
  protected override readonly waitingMax = quarantineMax;
}

/**
 * Limits retries to a share of the requests in flight. When a node dies, all its requests are retried at once and could overload the other
 * nodes. Retries above the limit wait instead of failing.
 */
export class RetryBudget extends ConcurrencyQueue {
  /** Requests in flight at this balancer. */
  underWay = 0;
  protected override readonly waitingMax = retriesWaitingMax;

  protected override get limit(): number {
    return planRetries(this.underWay);
  }
}

/** Releases a permit when the result is called, or after `holdMs` at the latest. */
export function holdPermit(release: () => void, holdMs: number): () => void {
  const timer = setTimeout(release, holdMs);
  return () => {
    clearTimeout(timer);
    release();
  };
}

/** Idle sessions are removed in batches above this number, because deleting and recreating each entry costs more than the counting. */
const idleMax = 1_000;
/** Multiplies a session's request limit to bound all its running requests, long ones included, and also its waiting ones. */
const longFactor = 8;

/** Where an attempt has gone, and the view by which that was chosen. */
export interface Destination {
  readonly member: Member;
  readonly view: View;
  /** The session's next request is not sent until the app has got this one. */
  readonly holdsNext: boolean;
}

/** The requests of one session. */
interface InFlightRequests {
  running: number;
  /** Running requests that began in the current and the previous interval of `beginInterval`, indexed by the interval's number modulo 2. */
  readonly recent: [number, number];
  /** In order. Null until a request has to wait. */
  waiting: Set<() => void> | null;
  latest: SessionPlace<Destination> | null;
}

type Leave = (requests: InFlightRequests, interval: number) => void;

/** Counts one request among those of its session. */
export class SessionPermit {
  readonly place: SessionPlace<Destination>;
  #requests: InFlightRequests | null;
  /** The interval in which the request began. */
  readonly #interval: number;
  readonly #leave: Leave;

  constructor(requests: InFlightRequests, interval: number, leave: Leave) {
    this.place = new SessionPlace(requests.latest);
    requests.latest = this.place;
    this.#requests = requests;
    this.#interval = interval;
    this.#leave = leave;
  }

  /** Further calls do nothing. */
  leave(): void {
    const requests = this.#requests;
    this.#requests = null;
    this.place.withdraw();
    if (requests !== null) this.#leave(requests, this.#interval);
  }
}

/**
 * Limits the concurrent requests of each session, so that one id sent by a thousand clients cannot monopolize its node. Long requests
 * (event streams, long polls) stop counting after two checks, so that open tabs do not lock their user out.
 */
export class SessionRequests {
  readonly #sessions = new Map<SessionId, InFlightRequests>();
  /** How many of the sessions above have no running request. */
  #idle = 0;
  /** Number of calls of `beginInterval`. */
  #intervals = 0;

  /** Sessions with requests here, and how many. */
  get running(): Iterable<readonly [SessionId, number]> {
    return [...this.#sessions].flatMap(([session, { running }]) => (running > 0 ? [[session, running] as const] : []));
  }

  /** Counts a request until it leaves. Null: the session has `max` already, or others wait. */
  enter(session: SessionId, max: number): SessionPermit | null {
    let requests = this.#sessions.get(session);
    if (requests === undefined) {
      requests = { running: 0, recent: [0, 0], waiting: null, latest: null };
      this.#sessions.set(session, requests);
      this.#idle += 1;
    }
    return countWaiting(requests) > 0 || isFull(requests, max) ? null : this.#begin(requests);
  }

  /** Like `enter`, but waits in a queue. Null: its turn has not come within `ms`, or too many wait. */
  wait(session: SessionId, max: number, ms: number): Promise<SessionPermit | null> {
    const entered = this.enter(session, max);
    const requests = this.#sessions.get(session);
    if (entered !== null || requests === undefined || countWaiting(requests) >= longFactor * max)
      return Promise.resolve(entered);
    requests.waiting ??= new Set();
    const { waiting } = requests;
    return new Promise((resolve) => {
      const end = (result: SessionPermit | null): void => {
        timer.clear();
        waiting.delete(admit);
        resolve(result);
      };
      const admit = (): void => {
        if (!isFull(requests, max)) end(this.#begin(requests));
      };
      const timer = new InputTimeout(() => end(null), ms);
      waiting.add(admit);
    });
  }

  /** To be called once a second. Requests that have run through two calls count as long-running. */
  beginInterval(): void {
    this.#intervals += 1;
    for (const requests of this.#sessions.values()) {
      requests.recent[this.#intervals % 2 === 0 ? 0 : 1] = 0;
      admitWaiting(requests);
    }
  }

  #begin(requests: InFlightRequests): SessionPermit {
    if (requests.running === 0) this.#idle -= 1;
    requests.running += 1;
    requests.recent[this.#intervals % 2 === 0 ? 0 : 1] += 1;
    return new SessionPermit(requests, this.#intervals, this.#leave);
  }

  readonly #leave: Leave = (requests, interval) => {
    if (this.#intervals - interval < 2) requests.recent[interval % 2 === 0 ? 0 : 1] -= 1;
    requests.running -= 1;
    admitWaiting(requests);
    if (requests.running > 0) return;
    requests.latest = null;
    this.#idle += 1;
    if (this.#idle > idleMax && 2 * this.#idle > this.#sessions.size) this.#forgetIdle();
  };

  #forgetIdle(): void {
    for (const [session, requests] of this.#sessions)
      if (requests.running === 0 && countWaiting(requests) === 0) this.#sessions.delete(session);
    this.#idle = 0;
  }
}

const isFull = ({ running, recent }: InFlightRequests, max: number): boolean =>
  recent[0] + recent[1] >= max || running >= longFactor * max;

const countWaiting = ({ waiting }: InFlightRequests): number => waiting?.size ?? 0;

function admitWaiting({ waiting }: InFlightRequests): void {
  if (waiting === null) return;
  for (const admit of waiting) {
    const before = waiting.size;
    admit();
    if (waiting.size === before) return;
  }
}

/** A warning is logged at `nearShare` of the budget, and again only after usage has fallen below `calmShare`. */
const nearShare = 0.9;
const calmShare = 0.5;

/** A group of connections that shares the budget. */
export interface BudgetConsumer {
  /** Called when a connection may have come free: takes it for a request that waits. */
  serve(): void;
  /** Closes an idle connection; false: there is none. */
  closeIdle(): boolean;
}

/**
 * How many connections there may be at a time: of this process to all nodes and upstreams, and within that to one node. Idle ones
 * count, and are closed as soon as others wait.
 */
export class ConnectionBudget {
  readonly #max: () => number;
  readonly #parent: ConnectionBudget | null;
  readonly #near: (taken: number, max: number) => void;
  readonly #consumers = new Set<BudgetConsumer>();
  readonly #waiting = new Set<BudgetConsumer>();
  #taken = 0;
  #isNear = false;
  #isWaking = false;

  /** Unlimited by default. `parent`: the parent budget. `near`: called once at `nearShare`, until usage falls below `calmShare`. */
  constructor(
    max: () => number = () => Number.POSITIVE_INFINITY,
    parent: ConnectionBudget | null = null,
    near: (taken: number, max: number) => void = () => {},
  ) {
    this.#max = max;
    this.#parent = parent;
    this.#near = near;
  }

  get max(): number {
    return Math.min(this.#max(), this.#parent?.max ?? Number.POSITIVE_INFINITY);
  }

  /** Requests wait for a connection. */
  get isAwaited(): boolean {
    return this.#waiting.size > 0 || this.#parent?.isAwaited === true;
  }

  /** Counts a connection until the result is called. Null: the budget is exhausted. */
  tryAcquire(): (() => void) | null {
    const max = this.#max();
    if (this.#taken >= max) return null;
    const giveBack = this.#parent === null ? () => {} : this.#parent.tryAcquire();
    if (giveBack === null) return null;
    this.#taken += 1;
    if (this.#taken >= nearShare * max && !this.#isNear) {
      this.#isNear = true;
      this.#near(this.#taken, max);
    }
    let isOpen = true;
    return () => {
      if (!isOpen) return;
      isOpen = false;
      this.#taken -= 1;
      if (this.#taken < calmShare * max) this.#isNear = false;
      giveBack();
      this.#wake();
    };
  }

  /** Registers a consumer until the result is called: its idle connections are closed when others wait. */
  join(consumer: BudgetConsumer): () => void {
    this.#consumers.add(consumer);
    const leave = this.#parent?.join(consumer);
    return () => {
      this.#consumers.delete(consumer);
      leave?.();
    };
  }

  /** Queues the consumer until a connection closes, and closes an idle one if there is any. */
  wait(consumer: BudgetConsumer): void {
    // Waiting at the parent helps only if this budget is below its own limit.
    if (this.#parent !== null && this.#taken < this.#max()) {
      this.#parent.wait(consumer);
      return;
    }
    this.#waiting.add(consumer);
    this.#closeIdle();
  }

  #closeIdle(): void {
    for (const consumer of this.#consumers) if (consumer.closeIdle()) return;
  }

  /** Cancels `wait`. */
  forget(consumer: BudgetConsumer): void {
    this.#waiting.delete(consumer);
    this.#parent?.forget(consumer);
  }

  /** A connection for a caller without a queue of its own; null: none came free within `ms`. */
  acquire(ms: number): Promise<(() => void) | null> {
    const taken = this.tryAcquire();
    if (taken !== null) return Promise.resolve(taken);
    return new Promise((resolve) => {
      const end = (result: (() => void) | null): void => {
        timer.clear();
        this.forget(consumer);
        resolve(result);
      };
      const consumer: BudgetConsumer = {
        serve: () => {
          const found = this.tryAcquire();
          if (found === null) this.wait(consumer);
          else end(found);
        },
        closeIdle: () => false,
      };
      const timer = new InputTimeout(() => end(null), ms);
      this.wait(consumer);
    });
  }

  /** A turn later: the code that closes a connection has not finished its own changes yet. */
  #wake(): void {
    if (this.#isWaking || this.#waiting.size === 0) return;
    this.#isWaking = true;
    setImmediate(() => {
      this.#isWaking = false;
      for (const consumer of [...this.#waiting]) {
        // A newcomer may have taken the connection that was closed for this consumer.
        if (this.#taken >= this.#max()) return this.#closeIdle();
        this.#waiting.delete(consumer);
        consumer.serve();
      }
    });
  }
}

const noneFree = 'LIMPET_NONE_FREE';

/** Whether a request was not sent because this process had no connection for it: its node or upstream may be healthy. */
export const isLocalExhaustion = (why: string | undefined): boolean => why === noneFree || isOutOfFiles(why);

export const poolExhaustedError = (): Error =>
  Object.assign(new Error('no connection came free in time'), { code: noneFree });
