import { randomBytes } from 'node:crypto';
import { connect } from 'node:net';
import { internalHeaders, isSafe } from '@limpet/core';
import { clientAddressOf } from '../http/forwarded.ts';
import { takeBacklogMs } from '../limits/backlog-waits.ts';
import { acceptWaitMs, checkMs, rateCheckMs, spareConnectionsMax } from '../limits/limits.ts';
import { OverloadDetector } from '../rules/overload-detector.ts';
import { SendRate } from '../rules/send-rate.ts';
import { type Batch, SendWindow, windowSizeMax } from '../rules/send-window.ts';
import { type Arrival, Waiter, WaitingLine } from '../rules/waiting-line.ts';
import type { RoutedRequest } from '../state/routed-request.ts';
import { type ConnectionPool, connectOptionsOf, type Endpoint, type OrderLine } from './connection-pool.ts';

/** `late`: it has waited for its whole timeout. `closed`: the node gets no more requests. `dropped`: its client has left in an overload. */
export type TurnAwayReason = 'late' | 'closed' | 'dropped';

/** An attempt, as the queue sees it. The queue calls at most one of these methods, and neither may throw. */
export interface QueuedAttempt {
  /** Its turn has come. */
  begin(waitedMs: number, order: OrderLine): void;
  /** It will not be sent. */
  turnAway(why: TurnAwayReason): void;
}

/** The place of one attempt, first in the line and then in the window. Only the queue changes it. */
export class QueueTicket {
  readonly attempt: QueuedAttempt;
  readonly request: RoutedRequest;
  /** False: another client carries the request, and may need a new connection for it. */
  readonly usesPool: boolean;
  /** 0: no limit. */
  readonly timeoutMs: number;
  waiter: Waiter<QueueTicket> | null = null;
  batch: Batch | null = null;
  isOnNewConnection = false;
  hasWaited = false;

  constructor(attempt: QueuedAttempt, request: RoutedRequest, usesPool: boolean, timeoutMs: number) {
    this.attempt = attempt;
    this.request = request;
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
  /** Requests wait for a connection. */
  readonly isCrowded: boolean;
}

/**
 * The one queue in which requests wait for a busy worker. They wait in the balancer, because here a request certainly has not run
 * when the worker dies, and an overload can drop those whose clients have left.
 *
 * Node accepts one connection in each turn of its event loop, and the turns of a busy worker are long. So a waiting request gets whichever
 * accepted connection is free first. If one needs a connection of its own, as a WebSocket does, the queue stands still until the worker
 * has accepted that, which makes the worker's turns short.
 */
export class NodeQueue {
  readonly #node: QueuedNode;
  readonly #countClients: () => number;
  readonly #line = new WaitingLine<QueueTicket>();
  readonly #window = new SendWindow();
  readonly #rate = new SendRate();
  readonly #overload = new OverloadDetector();
  /** Random, because a worker outlives balancers. */
  readonly #orderPrefix = `${internalHeaders.order}: ${randomBytes(4).toString('hex')}.`;
  #sent = 0;
  /** The worker can restore the order of requests only if they are written in it, and one on a new connection is written a turn late. */
  #unwritten: QueueTicket | null = null;
  /** The connections of clients that have sent a request here, and how many of them have had no connection opened for them yet. */
  readonly #clients = new WeakSet<object>();
  #newClients = 0;
  /** No request is sent until the worker has accepted all new connections that carry one. */
  #isHeld = false;
  /** The last spare connections have all failed. Requests then open their own, so that each fails and is retried as usual. */
  #isRefusing = false;
  #holdTimer: NodeJS.Timeout | null = null;
  #timeoutTimer: NodeJS.Timeout | null = null;
  #rateTimer: NodeJS.Timeout | null = null;
  #isScheduled = false;
  #wasSaturated = false;

  /** `countClients`: the open connections of clients, to any node. */
  constructor(node: QueuedNode, countClients: () => number) {
    this.#node = node;
    this.#countClients = countClients;
  }

  /** Whether an overload or a crowd has kept requests waiting since the last call. So the shortest overload is announced too. */
  takeSaturation(): boolean {
    const wasSaturated = this.#wasSaturated;
    this.#wasSaturated = false;
    return wasSaturated;
  }

  /** Calls `begin` now or later. */
  enter(ticket: QueueTicket): void {
    const [window, { request }] = [this.#window, ticket];
    const { down, attempts } = request;
    const backlogMs = down.connection === undefined ? 0 : takeBacklogMs(down.connection);
    if (ticket.usesPool && down.connection !== undefined && !this.#clients.has(down.connection)) {
      this.#clients.add(down.connection);
      this.#newClients += 1;
    }
    const isInRate = !this.#rate.isLimited || this.#rate.allows(performance.now());
    // Requests that have waited for the same event come in any order, so the line sorts them.
    if (this.#line.isEmpty && !request.hasWaited && this.#maySend && isInRate) {
      const isNew = !ticket.usesPool || !this.#node.pool.hasIdle;
      // A new connection behind others would be accepted later than an old one becomes free.
      if (!isNew || !ticket.usesPool || (window.unaccepted === 0 && !window.isPinging)) {
        this.#send(ticket, isNew, 0);
        if (window.isHalfFull) this.#ping(0);
        else this.#openAhead();
        return;
      }
    }
    const nowMs = performance.now();
    if (this.#line.isEmpty) this.#overload.beginLine(this.#inFlight, nowMs);
    // In an overload the newest goes first, so an earlier place would be a worse one.
    ticket.waiter = new Waiter(ticket, arrivalOf(request, this.#overload.isOverloaded(nowMs) ? 0 : backlogMs), nowMs);
    ticket.hasWaited = true;
    // A request that may have run has a deadline, and one without a client is the supervisor's probe.
    this.#line.add(ticket.waiter, attempts.prior !== null || down.connection === undefined);
    this.#timeoutTimer ??= setTimeout(() => this.#checkTimeouts(), checkMs).unref();
    this.#schedule();
  }

  /** The request is about to be written, or never will be. */
  markWritten(ticket: QueueTicket): void {
    if (this.#unwritten !== ticket) return;
    this.#unwritten = null;
    this.#schedule();
  }

  /** The response has begun, or the attempt is over. Further calls do nothing. */
  leave(ticket: QueueTicket): void {
    if (ticket.waiter !== null) this.#remove(ticket.waiter);
    if (ticket.batch === null) return;
    this.markWritten(ticket);
    if (this.#window.isPinging) this.#rate.countEnded(this.#window.isBeforePing(ticket.batch));
    this.#window.leave(ticket.batch, ticket.isOnNewConnection);
    ticket.batch = null;
    if (this.#overload.isWatching) this.#countServed();
    this.#schedule();
  }

  /** A request counts as served also if the app has run it for a client that had left. */
  #countServed(): void {
    const overload = this.#overload;
    const nowMs = performance.now();
    const wasOverloaded = overload.isOverloaded(nowMs);
    overload.countServed(this.#inFlight, this.#line.waitMs(nowMs), nowMs);
    this.#wasSaturated ||= overload.isSaturated;
    if (wasOverloaded || !overload.isOverloaded(nowMs)) return;
    for (const waiter of this.#line.list()) if (waiter.item.request.hasClientLeft) this.#turnAway(waiter, 'dropped');
  }

  /** Only an overload drops a request for that. */
  clientLeft({ waiter, batch }: QueueTicket): void {
    if (waiter === null && batch === null) return;
    this.#overload.countGivenUp();
    if (waiter !== null && this.#overload.isOverloaded(performance.now())) this.#turnAway(waiter, 'dropped');
  }

  /** The node gets no more requests, so those that wait are routed again. */
  turnAwayAll(): void {
    this.#newClients = 0;
    for (const waiter of this.#line.list()) this.#turnAway(waiter, 'closed');
  }

  /** Sends waiting requests as far as the window and the connections allow. */
  serve(): void {
    const [line, window] = [this.#line, this.#window];
    this.#isHeld &&= window.unaccepted > 0;
    if (line.isEmpty && !this.#isHeld) {
      this.#openAhead();
      return;
    }
    const nowMs = performance.now();
    while (this.#maySend && !line.isEmpty) {
      if (!this.#rate.allows(nowMs)) {
        this.#rateTimer ??= setTimeout(() => this.#serveInRate(), rateCheckMs).unref();
        return;
      }
      const waiter = line.next(this.#overload.isOverloaded(nowMs), nowMs);
      if (waiter === null) break;
      const { item: ticket } = waiter;
      const isNew = !ticket.usesPool || !this.#node.pool.hasIdle;
      // Without a descriptor for a further connection, the request waits in the pool, which closes idle connections of others for it.
      if (isNew && ticket.usesPool && this.#node.pool.canGrow && !this.#isRefusing) {
        this.#grow();
        return;
      }
      this.#remove(waiter);
      line.countSent();
      this.#send(ticket, isNew, nowMs - waiter.sinceMs);
    }
    if (this.#isHeld || window.isHalfFull || window.room <= 0) this.#ping(0);
  }

  get #inFlight(): number {
    return this.#node.inFlight - this.#node.tunnels;
  }

  /** A request that waits for a connection holds back no other, each of which has its own time limit for that wait. */
  get #maySend(): boolean {
    return !this.#isHeld && this.#window.room > 0 && (this.#unwritten === null || this.#node.isCrowded);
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
    this.#unwritten = ticket;
    ticket.attempt.begin(waitedMs, { prefix: this.#orderPrefix, number: this.#sent++ });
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

  /**
   * Under plain Node each client has a connection of its own, on which a long turn reads its request. So the pool gets one for each new
   * client, up to a whole window, while the worker's turns are still short.
   */
  #openAhead(): void {
    if (this.#newClients === 0 || this.#window.isPinging) return;
    const missing = Math.min(this.#newClients, Math.min(windowSizeMax, this.#countClients()) - this.#node.pool.size);
    const spare = Math.min(missing, spareConnectionsMax);
    this.#newClients = Math.max(0, missing - spare);
    if (spare > 0 && this.#node.pool.canGrow) this.#ping(spare);
  }

  /** Opens `spare` connections first, which the pool uses when the ping has shown that they are accepted. */
  #ping(spare: number): void {
    if (this.#window.isPinging) return;
    const accepted = spare === 0 ? null : this.#node.pool.openSpare(spare);
    const beganAtMs = performance.now();
    this.#window.beginPing(beganAtMs);
    // undici connects and writes only later in this turn, and the ping must come behind that.
    setImmediate(ping, this.#node.endpoint, () => {
      const nowMs = performance.now();
      const isOverloaded = this.#overload.isOverloaded(nowMs);
      this.#window.endPing(nowMs, isOverloaded);
      this.#rate.endPing(nowMs - beganAtMs, isOverloaded, nowMs);
      this.#isRefusing = accepted?.() === 0;
      this.serve();
    });
  }

  #remove(waiter: Waiter<QueueTicket>): void {
    this.#line.remove(waiter);
    waiter.item.waiter = null;
  }

  #turnAway(waiter: Waiter<QueueTicket>, why: TurnAwayReason): void {
    this.#remove(waiter);
    waiter.item.attempt.turnAway(why);
  }

  #checkTimeouts(): void {
    const nowMs = performance.now();
    for (const waiter of this.#line.list()) {
      const { timeoutMs } = waiter.item;
      if (timeoutMs > 0 && nowMs - waiter.sinceMs > timeoutMs) this.#turnAway(waiter, 'late');
    }
    this.#timeoutTimer = this.#line.isEmpty ? null : setTimeout(() => this.#checkTimeouts(), checkMs).unref();
  }
}

const arrivalOf = ({ session, head, receivedMs }: RoutedRequest, backlogMs: number): Arrival => ({
  session,
  address: clientAddressOf(head),
  credentials: head.lines.first('authorization') ?? head.cookie ?? null,
  isWrite: !isSafe(head.method),
  receivedMs,
  backlogMs,
});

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
