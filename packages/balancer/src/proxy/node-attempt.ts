import { isIdempotent } from '@limpet/core';
import { runGuarded } from '../connection/exceptions.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { ConnectionPool, type ExchangeController, type OrderLine } from '../upstream/connection-pool.ts';
import { type QueuedAttempt, QueueTicket, type TurnAwayReason } from '../upstream/node-queue.ts';
import type { NodeConnections } from '../upstream/upstream-connections.ts';
import { Attempt, responseLimitMs } from './attempt.ts';
import type { ProxyRequest } from './request.ts';

/** A write that may have run has to reach its node within the deadline, while the session log remembers its id. */
const queueLimitMs = (request: ProxyRequest): number =>
  request.attempts.prior === null || isIdempotent(request.head.method)
    ? responseLimitMs(request)
    : Math.max(1, request.waitLeftMs);

/** An attempt at a node. It waits in the node's queue while the worker is busy. */
export class NodeAttempt extends Attempt implements QueuedAttempt {
  readonly #request: ProxyRequest;
  readonly #node: NodeConnections;
  readonly #lastLines: string;
  readonly #ticket: QueueTicket;

  constructor(request: ProxyRequest, node: NodeConnections, lastLines: string) {
    super(request, node);
    this.#request = request;
    this.#node = node;
    this.#lastLines = lastLines;
    const usesPool = request.upgrade === null && node.clientFor(request, false) instanceof ConnectionPool;
    this.#ticket = new QueueTicket(this, request, usesPool, queueLimitMs(request));
  }

  /** Sends the request, now or when its turn has come. */
  enqueue(): void {
    this.#node.queue.enter(this.#ticket);
    if (this.#ticket.waiter === null) return;
    this.#request.down.listener = this;
    this.#node.attempts.enter(this);
  }

  begin(waitedMs: number, order: OrderLine): void {
    const request = this.#request;
    request.attempts.countQueued(waitedMs);
    if (request.attempts.prior !== null) request.chargeWait(waitedMs);
    this.order = order;
    if (this.#ticket.hasWaited) {
      this.#node.attempts.leave(this);
      runGuarded(this, () => this.send(request.head, this.#lastLines));
    } else this.send(request.head, this.#lastLines);
  }

  turnAway(why: TurnAwayReason): void {
    this.endUnsent(why === 'dropped' ? { kind: why } : { kind: 'unqueued', isLate: why === 'late' });
  }

  override started(controller: ExchangeController): void {
    // undici writes the head of a streamed body only with its first piece, later in this turn.
    if (this.#request.body.kind === 'long') setImmediate(() => this.#node.queue.markWritten(this.#ticket));
    else this.#node.queue.markWritten(this.#ticket);
    super.started(controller);
  }

  override head(head: ResponseHead): void {
    this.#node.queue.leave(this.#ticket);
    super.head(head);
  }

  /** A request that has arrived whole keeps its place in the queue. */
  override clientLeft(): void {
    const { body } = this.#request;
    if (this.#ticket.waiter !== null && body.kind === 'long' && !body.source.isWhole) this.endUnsent({ kind: 'gone' });
    else if (this.#ticket.waiter === null) super.clientLeft();
    this.#node.queue.clientLeft(this.#ticket);
  }

  protected override detach(): void {
    const { waiter } = this.#ticket;
    if (waiter !== null) this.#request.attempts.countQueued(performance.now() - waiter.sinceMs);
    this.#node.queue.leave(this.#ticket);
    super.detach();
  }
}
