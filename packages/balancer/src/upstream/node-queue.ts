import { connect } from 'node:net';
import { takeBacklogMs } from '../limits/backlog-waits.ts';
import { acceptWaitMs, checkMs, rateCheckMs, spareConnectionsMax } from '../limits/limits.ts';
import { SendRate } from '../rules/send-rate.ts';
import { type Batch, SendWindow } from '../rules/send-window.ts';
import { standingMs, Waiter, WaitingLine } from '../rules/waiting-line.ts';
import type { RoutedRequest } from '../state/routed-request.ts';
import { type ConnectionPool, connectOptionsOf, type Endpoint } from './connection-pool.ts';

/** An attempt, as the queue sees it. The queue calls at most one of these methods, and neither may throw. */
export interface QueuedAttempt {
  /** Its turn has come. */
  begin(waitedMs: number): void;
  /** It will not be sent: it has waited for its whole timeout, or else the node gets no more requests. */
  turnAway(isLate: boolean): void;
}

/** The place of one attempt, first in the line and then in the window. Only the queue changes it. */
export class QueueTicket {
  readonly attempt: QueuedAttempt;
  /** False: another client carries the request, and may need a new connection for it. */
  readonly usesPool: boolean;
  /** 0: no limit. */
  readonly timeoutMs: number;
  waiter: Waiter<QueueTicket> | null = null;
  batch: Batch | null = null;
  isOnNewConnection = false;
  hasWaited = false;

  constructor(attempt: QueuedAttempt, usesPool: boolean, timeoutMs: number) {
    this.attempt = attempt;
    this.usesPool = usesPool;
    this.timeoutMs = timeoutMs;
  }
}

/** What the queue needs of a node's connections. */
export interface QueuedNode {
  readonly endpoint: Endpoint;
  readonly pool: ConnectionPool;
  readonly inFlight: number;
  readonly tunnels: number;
}

/**
 * The one queue in which requests wait for a busy worker. They wait in the balancer, because here their order can be chosen, a client that
 * leaves costs the worker nothing, and a request certainly has not run when the worker dies.
 *
 * Node accepts one connection in each turn of its event loop, and the turns of a busy worker are long. So a waiting request gets whichever
 * accepted connection is free first. If one needs a connection of its own, as a WebSocket does, the queue stands still until the worker
 * has accepted that, which makes the worker's turns short.
 */
export class NodeQueue {
  readonly #node: QueuedNode;
  readonly #line = new WaitingLine<QueueTicket>();
  readonly #window = new SendWindow();
  readonly #rate = new SendRate();
  /** No request is sent until the worker has accepted all new connections that carry one. */
  #isHeld = false;
  /** The last spare connections have all failed. Requests then open their own, so that each fails and is retried as usual. */
  #isRefusing = false;
  #holdTimer: NodeJS.Timeout | null = null;
  #timeoutTimer: NodeJS.Timeout | null = null;
  #rateTimer: NodeJS.Timeout | null = null;
  /** Called when the next ping has ended. */
  readonly #afterRead: (() => void)[] = [];
  #isScheduled = false;
  #sentAtMs = Number.NEGATIVE_INFINITY;

  constructor(node: QueuedNode) {
    this.#node = node;
  }

  /** The worker takes requests, but too few. One that takes none is blocked, which the supervisor reports. */
  get isOverloaded(): boolean {
    const isStanding = this.#line.isNewestFirst || this.#line.waitMs(performance.now()) >= standingMs;
    return isStanding && performance.now() - this.#sentAtMs < standingMs;
  }

  /** Calls `begin` now or later. */
  enter(ticket: QueueTicket, { session, head, down, attempts }: RoutedRequest): void {
    const window = this.#window;
    const backlogMs = down.connection === undefined ? 0 : takeBacklogMs(down.connection);
    const isInRate = !this.#rate.isLimited || this.#rate.allows(performance.now());
    if (this.#line.isEmpty && !this.#isHeld && window.room > 0 && isInRate) {
      const isNew = !ticket.usesPool || !this.#node.pool.hasIdle;
      if (!isNew || !ticket.usesPool || window.unaccepted === 0) {
        this.#send(ticket, isNew, 0);
        if (window.isHalfFull) this.#ping(0);
        return;
      }
    }
    // Without a session of Limpet's, the cookies tell users apart.
    ticket.waiter = new Waiter(ticket, session ?? head.cookie ?? null, performance.now(), backlogMs);
    ticket.hasWaited = true;
    // A retry has waited once already, and a request without a client is the supervisor's probe.
    const isUrgent = attempts.retries > 0 || down.connection === undefined;
    this.#line.add(ticket.waiter, isUrgent, this.#node.inFlight - this.#node.tunnels);
    this.#timeoutTimer ??= setTimeout(() => this.#checkTimeouts(), checkMs).unref();
    this.#schedule();
  }

  /** The response has begun, or the attempt is over. Further calls do nothing. */
  leave(ticket: QueueTicket): void {
    if (ticket.waiter !== null) this.#remove(ticket.waiter);
    if (ticket.batch === null) return;
    if (this.#window.isBeforePing(ticket.batch)) this.#rate.countEnded();
    this.#window.leave(ticket.batch, ticket.isOnNewConnection);
    ticket.batch = null;
    this.#schedule();
  }

  countResponse(): void {
    this.#rate.countResponse();
  }

  /** The client has left before its response began. */
  countGivenUp({ hasWaited }: QueueTicket): void {
    if (hasWaited) this.#line.countGivenUp();
    this.#rate.countGivenUp();
  }

  /** Calls `act` when the worker has read all that was sent so far. `act` must not throw. */
  afterRead(act: () => void): void {
    this.#afterRead.push(act);
    this.#ping(0);
  }

  /** The node gets no more requests, so those that wait are routed again. */
  turnAwayAll(): void {
    for (const waiter of this.#line.list()) this.#turnAway(waiter, false);
  }

  /** Sends waiting requests as far as the window and the connections allow. */
  serve(): void {
    const [line, window] = [this.#line, this.#window];
    this.#isHeld &&= window.unaccepted > 0;
    if (line.isEmpty && !this.#isHeld) return;
    const nowMs = performance.now();
    while (!this.#isHeld && window.room > 0) {
      const waiter = line.next(nowMs);
      if (waiter === null) break;
      if (!this.#rate.allows(nowMs)) {
        this.#rateTimer ??= setTimeout(() => this.#serveInRate(), rateCheckMs).unref();
        return;
      }
      const { item: ticket } = waiter;
      const isNew = !ticket.usesPool || !this.#node.pool.hasIdle;
      // Without a descriptor for a further connection, the request waits in the pool, which closes idle connections of others for it.
      if (isNew && ticket.usesPool && this.#node.pool.canGrow && !this.#isRefusing) {
        this.#grow();
        return;
      }
      this.#remove(waiter);
      line.countSent();
      this.#sentAtMs = nowMs;
      this.#send(ticket, isNew, nowMs - waiter.sinceMs);
    }
    if (this.#isHeld || window.isHalfFull || window.room <= 0) this.#ping(0);
  }

  #schedule(): void {
    if (this.#isScheduled || (this.#line.isEmpty && !this.#isHeld)) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.serve();
    });
  }

  #send(ticket: QueueTicket, isOnNewConnection: boolean, waitedMs: number): void {
    ticket.isOnNewConnection = isOnNewConnection;
    ticket.batch = this.#window.enter(isOnNewConnection);
    if (this.#rate.isLimited) this.#rate.countSent();
    if (isOnNewConnection) this.#holdTimer ??= setTimeout(() => this.#holdIfUnaccepted(), acceptWaitMs).unref();
    ticket.attempt.begin(waitedMs);
  }

  /** The ping shows whether the worker keeps up with the rate. */
  #serveInRate(): void {
    this.#rateTimer = null;
    this.serve();
    this.#ping(0);
  }

  #holdIfUnaccepted(): void {
    this.#holdTimer = null;
    this.#isHeld = true;
    this.serve();
  }

  /** A connection that has just become free calls `serve` by itself. */
  #grow(): void {
    if (!this.#node.pool.hasResting) this.#ping(Math.min(spareConnectionsMax, this.#window.room, this.#line.size));
  }

  /** Opens `spare` connections first, which the pool uses when the ping has shown that they are accepted. */
  #ping(spare: number): void {
    if (this.#window.isPinging) return;
    const accepted = spare === 0 ? null : this.#node.pool.openSpare(spare);
    const afterRead = this.#afterRead.splice(0);
    const beganAtMs = performance.now();
    this.#window.beginPing(beganAtMs);
    // undici connects and writes only later in this turn, and the ping must come behind that.
    setImmediate(ping, this.#node.endpoint, () => {
      const nowMs = performance.now();
      this.#window.endPing(nowMs);
      this.#rate.endPing(nowMs - beganAtMs, nowMs);
      this.#isRefusing = accepted?.() === 0;
      for (const act of afterRead) act();
      this.serve();
      if (this.#afterRead.length > 0) this.#ping(0);
    });
  }

  #remove(waiter: Waiter<QueueTicket>): void {
    this.#line.remove(waiter);
    waiter.item.waiter = null;
  }

  #turnAway(waiter: Waiter<QueueTicket>, isLate: boolean): void {
    this.#remove(waiter);
    waiter.item.attempt.turnAway(isLate);
  }

  #checkTimeouts(): void {
    const nowMs = performance.now();
    for (const waiter of this.#line.list()) {
      const { timeoutMs } = waiter.item;
      if (timeoutMs > 0 && nowMs - waiter.sinceMs > timeoutMs) this.#turnAway(waiter, true);
    }
    this.#timeoutTimer = this.#line.isEmpty ? null : setTimeout(() => this.#checkTimeouts(), checkMs).unref();
  }
}

/**
 * Calls `done` when the worker has accepted all earlier connections and has read what they carry, or cannot be reached. The ping is a
 * connection that ends without a byte. Node's server closes it in the turn after it has accepted it, and runs no handler for it.
 */
function ping(endpoint: Endpoint, done: () => void): void {
  connect(connectOptionsOf(endpoint))
    .on('error', () => {})
    .on('close', done)
    .end()
    .resume()
    .unref();
}
