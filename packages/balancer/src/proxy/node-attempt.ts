import { isIdempotent } from '@limpet/core';
import { halfCloseOf } from '../connection/closing.ts';
import { runGuarded } from '../connection/exceptions.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { ConnectionPool } from '../upstream/connection-pool.ts';
import { type QueuedAttempt, QueueTicket } from '../upstream/node-queue.ts';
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
  #hasHead = false;

  constructor(request: ProxyRequest, node: NodeConnections, lastLines: string) {
    super(request, node);
    this.#request = request;
    this.#node = node;
    this.#lastLines = lastLines;
    const usesPool = request.upgrade === null && node.clientFor(request, false) instanceof ConnectionPool;
    this.#ticket = new QueueTicket(this, usesPool, queueLimitMs(request));
  }

  /** Sends the request, now or when its turn has come. */
  enqueue(): void {
    this.#node.queue.enter(this.#ticket, this.#request);
    if (this.#ticket.waiter === null) return;
    this.#request.down.listener = this;
    this.#node.attempts.enter(this);
  }

  begin(waitedMs: number): void {
    const request = this.#request;
    request.attempts.countQueued(waitedMs);
    if (request.attempts.prior !== null) request.chargeWait(waitedMs);
    if (this.#ticket.hasWaited) runGuarded(this, () => this.#beginLate());
    else this.send(request.head, this.#lastLines);
  }

  #beginLate(): void {
    const { down, head } = this.#request;
    this.#node.attempts.leave(this);
    // The connection of such a client would be closed in a moment, and the app would have worked for nobody.
    if (halfCloseOf(down.connection) !== 'late') this.send(head, this.#lastLines);
    else {
      this.#node.queue.countGivenUp(this.#ticket);
      this.destroy();
    }
  }

  turnAway(isLate: boolean): void {
    this.endUnsent({ kind: 'unqueued', isLate });
  }

  override head(head: ResponseHead): void {
    this.#hasHead = true;
    this.#node.queue.countResponse();
    this.#node.queue.leave(this.#ticket);
    super.head(head);
  }

  /** A request that the app has not seen leaves the queue, or the worker finds its connection closed. A beacon still runs. */
  override clientLeft(): void {
    const { queue } = this.#node;
    const isQueued = this.#ticket.waiter !== null;
    this.#request.clientLeft();
    if (this.#hasHead) super.clientLeft();
    else if (this.#request.isBeacon) {
      if (!isQueued) queue.afterRead(() => runGuarded(this, () => this.#hasHead || super.clientLeft()));
    } else {
      queue.countGivenUp(this.#ticket);
      if (isQueued) this.endUnsent({ kind: 'gone' });
      else super.clientLeft();
    }
  }

  protected override detach(): void {
    const { waiter } = this.#ticket;
    if (waiter !== null) this.#request.attempts.countQueued(performance.now() - waiter.sinceMs);
    this.#node.queue.leave(this.#ticket);
    super.detach();
  }
}
