import type { OutgoingHead } from '../http/request-head.ts';
import type { BudgetConsumer, ConnectionBudget } from '../limits/connection-budget.ts';
import { connectionWaitMs, lookMs } from '../limits/limits.ts';
import { poolExhaustedError } from './connect-within-budget.ts';
import type { ResponseHandler } from './dispatch.ts';
import { checkWritable, type LastLines, type OutgoingRequest } from './outgoing-request.ts';
import { type Endpoint, UpstreamConnection } from './upstream-connection.ts';

/**
 * The connections to one worker, or to one address of an external upstream, for requests whose body has been read completely. Routers bound how
 * many requests wait here (`isFull`).
 */
export class ConnectionPool implements BudgetConsumer {
  readonly #endpoint: Endpoint;
  readonly #budget: ConnectionBudget;
  readonly #leaveBudget: () => void;
  /** Idle connections, the one that has been idle longest first. */
  #free: UpstreamConnection[] = [];
  /** Not reused until the end of this turn, because a worker may send extra bytes or close right after its response. */
  #resting: UpstreamConnection[] = [];
  readonly #all = new Set<UpstreamConnection>();
  readonly #waiting: OutgoingRequest[] = [];
  #isClosing = false;
  #timer: NodeJS.Timeout | null = null;
  /** Number of periodic checks. Timeouts are counted in checks, so that a request need not read the clock. */
  #looks = 0;

  constructor(endpoint: Endpoint, budget: ConnectionBudget) {
    this.#endpoint = endpoint;
    this.#budget = budget;
    this.#leaveBudget = budget.join(this);
  }

  /** Throws like `checkWritable`. */
  send(head: OutgoingHead, last: LastLines, body: Buffer, answerMs: number, handler: ResponseHandler): void {
    checkWritable(head);
    const sending = { head, last, body, handler, answerMs, since: this.#looks };
    const connection = this.#takeFree();
    if (connection !== null) connection.send(sending);
    else {
      // A connection in `#resting` is not used: if the worker closes it after its response, this request would fail.
      this.#waiting.push(sending);
      this.serve();
    }
  }

  /** Idle connections end now, all others with the last response. */
  close(): void {
    this.#isClosing = true;
    this.#leaveBudget();
    for (const connection of this.#free.splice(0)) connection.fail(closing);
  }

  destroy(): void {
    this.close();
    for (const connection of this.#all) connection.fail(closing);
    for (const { handler } of this.#waiting.splice(0)) handler.failed(closing);
    this.#budget.forget(this);
  }

  /** Opens connections for waiting requests, as far as the budget allows. */
  serve(): void {
    while (this.#waiting.length > 0) {
      const leave = this.#budget.take();
      if (leave === null) {
        this.#budget.wait(this);
        // Waiting requests need the timer for their timeout, even if the pool has no connection.
        this.#keepLooking();
        return;
      }
      const next = this.#waiting.shift();
      if (next !== undefined) this.#connect(leave).send(next);
    }
    this.#budget.forget(this);
  }

  closeIdle(): boolean {
    const connection = this.#takeFree();
    connection?.fail(closing);
    return connection !== null;
  }

  /**
   * For a worker the oldest: had the worker closed it, that would be known by now. For an external upstream the newest, so that the others expire:
   * each may hold a thread there.
   */
  #takeFree(): UpstreamConnection | null {
    const { isExternal } = this.#endpoint;
    for (;;) {
      const connection = isExternal ? this.#free.pop() : this.#free.shift();
      if (connection === undefined) return null;
      // The periodic checks are too rare for this: a POST that races with the upstream's own timeout cannot be sent again.
      if (isExternal) closeIfExpired(connection, performance.now());
      if (!connection.isClosed) return connection;
    }
  }

  /** `leave`: gives back its part of the budget. */
  #connect(leave: () => void): UpstreamConnection {
    const connection = new UpstreamConnection(
      this.#endpoint,
      (one) => this.#rest(one),
      (one) => {
        this.#all.delete(one);
        leave();
        this.serve();
      },
    );
    this.#all.add(connection);
    this.#keepLooking();
    return connection;
  }

  #keepLooking(): void {
    this.#timer ??= setTimeout(() => this.#look(), lookMs).unref();
  }

  #rest(connection: UpstreamConnection): void {
    if (this.#resting.length === 0) setImmediate(this.#release);
    this.#resting.push(connection);
  }

  readonly #release = (): void => {
    const nowMs = performance.now();
    const resting = this.#resting;
    this.#resting = [];
    for (const connection of resting) {
      if (connection.isClosed) continue;
      const next = this.#waiting.shift();
      if (next !== undefined) connection.send(next);
      else if (this.#isClosing || this.#budget.isAwaited) connection.fail(closing);
      else {
        connection.idleSinceMs = nowMs;
        this.#free.push(connection);
      }
    }
    if (this.#waiting.length > 0 || this.#budget.isAwaited) this.serve();
  };

  /** Enforces the idle, response and queue timeouts. */
  #look(): void {
    this.#looks += 1;
    for (const connection of this.#all) {
      connection.looks += 1;
      if (connection.answerMs > 0 && connection.looks * lookMs > connection.answerMs) connection.fail(late);
    }
    const nowMs = performance.now();
    for (const connection of this.#free) closeIfExpired(connection, nowMs);
    this.#free = this.#free.filter(({ isClosed }) => !isClosed);
    // The oldest request is first.
    while (this.#waiting[0] !== undefined && (this.#looks - this.#waiting[0].since) * lookMs > connectionWaitMs)
      this.#waiting.shift()?.handler.failed(poolExhaustedError());
    if (this.#waiting.length === 0) this.#budget.forget(this);
    this.#timer = null;
    if (this.#all.size > 0 || this.#waiting.length > 0) this.#keepLooking();
  }
}

function closeIfExpired(connection: UpstreamConnection, nowMs: number): void {
  if (nowMs - connection.idleSinceMs >= connection.idleMs) connection.fail(closing);
}

const closing = new Error('the connection is not needed any more');
/** Has the same code as undici's error. */
const late = Object.assign(new Error('no answer in time'), { code: 'UND_ERR_HEADERS_TIMEOUT' });
