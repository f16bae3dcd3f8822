import type { Dispatcher } from 'undici';
import { noneFreeError } from '../connect-within.ts';
import type { Borrower, ConnectionBudget } from '../connection-budget.ts';
import type { WireRequest } from '../dispatch.ts';
import { answerTimeoutMs, connectionWaitMs, lookMs, upstreamIdleMs } from '../limits.ts';
import { type Sending, WorkerConnection } from './worker-connection.ts';

/** A POST without a body says so; other methods need not (RFC 9110 §8.6). */
const withBody: ReadonlySet<string> = new Set(['POST', 'PUT', 'PATCH']);

/**
 * The connections to one worker, for requests whose body is at hand: undici's `dispatch` contract without what it has for
 * everybody else. Who waits for a connection is bounded by whoever counts the requests of a worker (upstreams.ts).
 */
export class WorkerPool implements Borrower {
  readonly #path: string;
  readonly #budget: ConnectionBudget;
  readonly #leaveBudget: () => void;
  /** The one that has rested longest is used first: had its worker closed it, that would be known by now. */
  readonly #free: WorkerConnection[] = [];
  /** For the rest of the turn: a worker may say more, or close, in the same breath as its answer. */
  readonly #resting: WorkerConnection[] = [];
  readonly #all = new Set<WorkerConnection>();
  readonly #waiting: (Sending & { readonly since: number })[] = [];
  #isClosing = false;
  #timer: NodeJS.Timeout | null = null;
  /** Looks so far: times are counted in them, so that a request reads no clock. */
  #looks = 0;

  constructor(path: string, budget: ConnectionBudget) {
    this.#path = path;
    this.#budget = budget;
    this.#leaveBudget = budget.join(this);
  }

  dispatch(
    {
      method,
      path,
      headers,
      body,
      headersTimeout: answerMs = answerTimeoutMs,
    }: WireRequest & { readonly body: Buffer | null },
    handler: Dispatcher.DispatchHandler,
  ): void {
    assertWritable(path, headers);
    // Byte for byte what undici writes: a worker cannot tell the lanes apart, and a test compares them. Host comes first.
    let head = `${method} ${path} HTTP/1.1\r\nhost: ${headers[1]}\r\nconnection: keep-alive\r\n`;
    for (let at = 2; at + 1 < headers.length; at += 2) head += `${headers[at]}: ${headers[at + 1]}\r\n`;
    if (body !== null) head += `content-length: ${body.length}\r\n`;
    else if (withBody.has(method)) head += 'content-length: 0\r\n';
    const sending = { method, head: `${head}\r\n`, body, handler, answerMs };
    const connection = this.#takeFree();
    if (connection !== null) this.#send(connection, sending);
    else {
      // Not one that rests still: a worker that closes behind its answer would take this request with it.
      this.#waiting.push({ ...sending, since: this.#looks });
      this.serve();
    }
  }

  /** Idle connections end now, all others with the last answer. */
  close(): void {
    this.#isClosing = true;
    this.#leaveBudget();
    for (const connection of this.#free.splice(0)) connection.fail(closing);
  }

  destroy(): void {
    this.close();
    for (const connection of this.#all) connection.fail(closing);
    for (const { handler } of this.#waiting.splice(0)) handler.onResponseError?.(nobody, closing);
    this.#budget.forget(this);
  }

  /** Makes connections for those who wait, as far as there may be any. */
  serve(): void {
    while (this.#waiting.length > 0) {
      const leave = this.#budget.take();
      if (leave === null) {
        this.#budget.wait(this);
        // Without a connection of its own it is the clock of those that wait.
        this.#keepLooking();
        return;
      }
      const next = this.#waiting.shift();
      if (next !== undefined) this.#send(this.#connect(leave), next);
    }
    this.#budget.forget(this);
  }

  closeIdle(): boolean {
    const connection = this.#takeFree();
    connection?.fail(closing);
    return connection !== null;
  }

  #send(connection: WorkerConnection, sending: Sending): void {
    connection.since = this.#looks;
    connection.send(sending);
  }

  #takeFree(): WorkerConnection | null {
    for (;;) {
      const connection = this.#free.shift() ?? null;
      if (connection?.isClosed !== true) return connection;
    }
  }

  /** `leave`: gives back its part of the budget. */
  #connect(leave: () => void): WorkerConnection {
    const connection = new WorkerConnection(
      this.#path,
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

  #rest(connection: WorkerConnection): void {
    if (this.#resting.length === 0) setImmediate(() => this.#release());
    this.#resting.push(connection);
  }

  #release(): void {
    for (const connection of this.#resting.splice(0)) {
      if (connection.isClosed) continue;
      const next = this.#waiting.shift();
      if (next !== undefined) this.#send(connection, next);
      else if (this.#isClosing || this.#budget.isAwaited) connection.fail(closing);
      else {
        connection.since = this.#looks;
        this.#free.push(connection);
      }
    }
    if (this.#waiting.length > 0 || this.#budget.isAwaited) this.serve();
  }

  /** Ends what has been idle, or silent, for too long. */
  #look(): void {
    this.#looks += 1;
    for (const connection of this.#all) {
      const ms = (this.#looks - connection.since) * lookMs;
      if (connection.isBusy) {
        if (connection.isUnanswered && connection.answerMs > 0 && ms > connection.answerMs) connection.fail(late);
      } else if (ms > upstreamIdleMs) connection.fail(closing);
    }
    // They stand in the order in which they came.
    while (this.#waiting[0] !== undefined && (this.#looks - this.#waiting[0].since) * lookMs > connectionWaitMs)
      this.#waiting.shift()?.handler.onResponseError?.(nobody, noneFreeError());
    if (this.#waiting.length === 0) this.#budget.forget(this);
    this.#timer = null;
    if (this.#all.size > 0 || this.#waiting.length > 0) this.#keepLooking();
  }
}

const oddInPath = /[^!-~\x80-\xff]/;
const oddInName = /[^!#$%&'*+.^_`|~0-9A-Za-z-]/;
const oddInValue = /[^\t -~\x80-\xff]/;

/**
 * Throws for what could end a line early, whoever has let it come so far. A character above 0xff is written as its lower byte, which may be
 * a line end. undici looks at the same.
 */
function assertWritable(path: string, headers: readonly string[]): void {
  let isOdd = oddInPath.test(path);
  for (let at = 0; at + 1 < headers.length; at += 2)
    isOdd ||= oddInName.test(headers[at] ?? '') || oddInValue.test(headers[at + 1] ?? '');
  if (isOdd) throw Object.assign(new Error('the request cannot be written'), { code: 'LIMPET_NOT_WRITABLE' });
}

const closing = new Error('the connection is not needed any more');
/** As undici names it. */
const late = Object.assign(new Error('no answer in time'), { code: 'UND_ERR_HEADERS_TIMEOUT' });
/** Controls an exchange that has not begun. */
const nobody: Dispatcher.DispatchController = {
  rawHeaders: null,
  rawTrailers: null,
  aborted: false,
  reason: null,
  paused: false,
  abort: () => {},
  pause: () => {},
  resume: () => {},
};
