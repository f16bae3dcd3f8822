import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { InputTimeout } from '@limpet/system';
import { buildConnector, Client, type Dispatcher, Pool } from 'undici';
import { guardEvents } from '../connection/exceptions.ts';
import { countGarbage } from '../connection/garbage.ts';
import { Upload } from '../http/request-body.ts';
import { type ResponseHead, readResponseHead } from '../http/response-head.ts';
import type { BudgetConsumer, ConnectionBudget } from '../limits/concurrency.ts';
import { poolExhaustedError } from '../limits/concurrency.ts';
import {
  announcedIdleMarginMs,
  announcedIdleMsMax,
  clientIdleMs,
  connectionWaitMs,
  idleSlackMs,
  responseHeadBytesMax,
} from '../limits/limits.ts';
import type { Endpoint } from './endpoint.ts';
import { canProveUnread, isCutByReset, takeSocketPath } from './endpoint.ts';
import { readHeadsFirst } from './normalize-head.ts';
import { readAfterFailedWrite } from './send-upload.ts';
import type { ExchangeController, OutgoingRequest, ResponseHandler, UpstreamClient } from './upstream-client.ts';
import { hasClosed, timeoutError, unreadError } from './upstream-client.ts';
import { headerListOf } from './write-request.ts';

/**
 * Sends what `ConnectionPool` does not: https, uploads and unusual requests to external upstreams, and whole bodies with `--lane careful`.
 *
 * - `shared`: keep-alive connections for all clients.
 * - `dedicated`: for one client that has authenticated its connection. Closing it would sign the user out, so it is kept as long as the
 *   client's own, also where undici would close it, as after a HEAD.
 * - `single-use`: a new connection for one request.
 */
export class UndiciClient implements UpstreamClient {
  readonly #dispatcher: Dispatcher;
  readonly #endpoint: Endpoint;
  readonly #use: 'shared' | 'dedicated' | 'single-use';
  /** Fixed, because undici would open a new TLS connection for each Host that clients send. */
  readonly #servername: string;

  constructor(endpoint: Endpoint, budget: ConnectionBudget, use: 'shared' | 'dedicated' | 'single-use') {
    const { origin, socketPath, tls, connectMs, idleMs } = endpoint;
    const connectorTo = (path: string | null): buildConnector.connector =>
      buildConnector({ ...tls, ...(path && { socketPath: path }), timeout: connectMs, allowH2: false });
    // A connector has one path. That of an external upstream is kept, because it remembers TLS sessions.
    const connector: buildConnector.connector = endpoint.isExternal
      ? connectorTo(socketPath)
      : (options, done) => connectorTo(takeSocketPath(endpoint))(options, done);
    const connect = connectWithinBudget(budget, connector);
    this.#endpoint = endpoint;
    this.#use = use;
    this.#servername = tls?.servername || origin.hostname;
    this.#dispatcher = new (use === 'single-use' ? Client : Pool)(origin, {
      pipelining: 1,
      // Otherwise all requests to an https upstream wait while one connection negotiates the protocol.
      allowH2: false,
      strictContentLength: true,
      connect: (options, done) => connect({ ...options, servername: tls?.servername ?? '' }, done),
      // undici's limit would not begin again at an interim response.
      headersTimeout: 0,
      // The app's UNDICI_USE_MILO must not choose the balancer's parser.
      useMilo: false,
      // An event stream may be silent for hours.
      bodyTimeout: 0,
      keepAliveTimeout: use === 'dedicated' ? clientIdleMs + idleSlackMs : idleMs,
      keepAliveTimeoutThreshold: announcedIdleMarginMs,
      keepAliveMaxTimeout: announcedIdleMsMax,
      maxHeaderSize: responseHeadBytesMax,
    });
  }

  send(request: OutgoingRequest): void {
    const { head, body, timeoutMs, handler } = request;
    const isUpload = body instanceof Upload;
    // undici writes the one framing line itself, for every method: a length for bytes, a length or chunks for an upload.
    const length = isUpload && body.declaredLength !== null ? ['Content-Length', String(body.declaredLength)] : [];
    const options = {
      path: head.path,
      method: head.method,
      headers: headerListOf(request, length),
      body: isUpload || body.length > 0 ? body : null,
      servername: this.#servername,
      ...(this.#use === 'dedicated' && { reset: false }),
    };
    const bodyBytes = isUpload ? Number.POSITIVE_INFINITY : body.length;
    const exchange = new UndiciExchange(head.method, bodyBytes, timeoutMs, handler, this.#endpoint);
    exchange.isLast = isUpload && this.#use === 'shared';
    this.#dispatcher.dispatch(options, exchange);
    if (this.#use === 'single-use') this.close();
  }

  /** Running requests finish. */
  close(): void {
    this.#dispatcher.close().catch(() => {});
  }

  destroy(): Promise<void> {
    return this.#dispatcher.destroy().catch(() => {});
  }
}

/** Room for the Content-Length line and the empty line, which undici adds to the head that it announces. */
const framingBytesMax = 32;

/** The exchange whose request undici is about to write. It names the connection right after `onRequestStart`, in the same call. */
let starting: UndiciExchange | null = null;

/** One request that undici sends. */
class UndiciExchange implements Dispatcher.DispatchHandler, ExchangeController {
  /** Null once the exchange is over. */
  connection: UndiciConnection | null = null;
  provesUnread = false;
  /** The connection is not used again, because the upstream may have left the end of an upload unread. */
  isLast = false;
  readonly #method: string;
  readonly #bodyBytes: number;
  readonly #timeoutMs: number;
  readonly #handler: ResponseHandler;
  readonly #endpoint: Endpoint;
  #controller: Dispatcher.DispatchController | null = null;
  #head: ResponseHead | null = null;
  #timer: InputTimeout | null = null;

  constructor(method: string, bodyBytes: number, timeoutMs: number, handler: ResponseHandler, endpoint: Endpoint) {
    this.#method = method;
    this.#bodyBytes = bodyBytes;
    this.#timeoutMs = timeoutMs;
    this.#handler = handler;
    this.#endpoint = endpoint;
  }

  /** undici writes the head, its framing line and a buffered body in one call. */
  sendOn(connection: UndiciConnection, headBytes: number): void {
    const bytes = headBytes + framingBytesMax + this.#bodyBytes;
    this.connection = connection;
    this.provesUnread = canProveUnread(this.#endpoint, bytes, connection.lastBytes);
    connection.lastBytes = bytes;
  }

  abort(reason: Error): void {
    this.#controller?.abort(reason);
  }

  hangUp(): void {
    this.connection?.socket.end();
  }

  pause(): void {
    this.connection?.pause();
  }

  resume(): void {
    this.connection?.resume();
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller;
    starting = this;
    if (this.#timeoutMs > 0) this.#timer ??= new InputTimeout(() => this.abort(timeoutError), this.#timeoutMs);
    this.#handler.started(this);
  }

  onResponseStart({ rawHeaders }: Dispatcher.DispatchController, status: number, _: unknown, statusText = ''): void {
    if (status < 200) this.#timer?.refresh();
    else this.#timer?.clear();
    this.#guard(() => {
      this.#head = readResponseHead(this.#method, status, statusText, (rawHeaders ?? []) as Buffer[]);
      this.#handler.head(this.#head);
    });
  }

  onResponseData(_: unknown, chunk: Buffer): void {
    countGarbage(chunk);
    this.#guard(() => this.#handler.data(chunk));
  }

  onResponseEnd({ rawTrailers }: Dispatcher.DispatchController): void {
    const head = this.#head;
    const { socket, hasFailedWrite = false } = this.connection ?? {};
    this.resume();
    this.connection = null;
    this.#guard(() => {
      if (head?.isUntilClose && socket && isCutByReset(head, socket, this.#endpoint, hasFailedWrite))
        this.#handler.failed(hasClosed);
      else this.#handler.end(((rawTrailers ?? []) as Buffer[]).map((part) => part.toString('latin1')));
    });
    if (this.isLast || socket?.writableEnded) socket?.destroy();
  }

  onResponseError(_: unknown, error: NodeJS.ErrnoException): void {
    this.#timer?.clear();
    const isReset = error.code === 'ECONNRESET' || this.connection?.hasFailedWrite === true;
    this.connection = null;
    this.#handler.failed(this.provesUnread && isReset && this.#head === null ? unreadError : error);
  }

  /** undici would take an exception of the handler for a failure of the upstream. */
  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      this.#handler.threw(error);
    }
  }
}

/** A connection that undici has made, and keeps when it is idle: closed as soon as requests wait for one. */
class UndiciConnection implements BudgetConsumer {
  readonly socket: Socket;
  /** The length of the last request, of which the worker may have left a part unread. */
  lastBytes = 0;
  /** The peer had closed when a request was written. */
  hasFailedWrite = false;
  readonly #budget: ConnectionBudget;
  #isIdle = false;
  #isPaused = false;

  constructor(socket: Socket, budget: ConnectionBudget) {
    this.socket = socket;
    this.#budget = budget;
    guardEvents(socket, socket);
    readHeadsFirst(socket);
    readAfterFailedWrite(socket, () => {
      this.hasFailedWrite = true;
    });
    const { push, _read: read } = socket;
    socket.push = (chunk, encoding) => push.call(socket, chunk, encoding) && !this.#isPaused;
    socket._read = (bytes) => this.#isPaused || read.call(socket, bytes);
  }

  /**
   * Leaves further bytes in the kernel, as `ConnectionPool` does. undici still parses all that has been read, so a response that has
   * arrived is complete before its connection ends. `socket.pause()` has no effect on undici.
   */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    if (!this.socket.destroyed) this.socket._read(0);
  }

  /** A request is about to be sent on it. */
  use(): void {
    this.#isIdle = false;
  }

  /** The response is whole. */
  rest(): void {
    this.#isIdle = true;
    // A turn later: undici is still reading, and may have the next request for it.
    if (this.#budget.isAwaited) setImmediate(() => this.#budget.isAwaited && this.closeIdle());
  }

  serve(): void {}

  closeIdle(): boolean {
    if (!this.#isIdle || this.socket.destroyed) return false;
    this.socket.destroy();
    return true;
  }
}

const bySocket = new WeakMap<object, UndiciConnection>();
const byRequest = new WeakMap<object, UndiciConnection>();

interface SendHeadersEvent {
  readonly request: { readonly reset: boolean | null };
  readonly socket: object;
  readonly headers: string;
}

subscribe('undici:client:sendHeaders', (message) => {
  const { request, socket, headers } = message as SendHeadersEvent;
  const connection = bySocket.get(socket);
  connection?.use();
  if (connection !== undefined) starting?.sendOn(connection, headers.length);
  starting = null;
  // `reset: false` marks a dedicated connection. Closing it would sign its client out.
  if (connection !== undefined && request.reset !== false) byRequest.set(request, connection);
});

subscribe('undici:request:trailers', (message) => byRequest.get((message as SendHeadersEvent).request)?.rest());

/** Has undici make its connections within the budget, and wait while all are taken. */
const connectWithinBudget =
  (budget: ConnectionBudget, connect: buildConnector.connector): buildConnector.connector =>
  (options, done) => {
    void budget.acquire(connectionWaitMs).then((leave) => {
      if (leave === null) return done(poolExhaustedError(), null);
      connect(options, (...result) => {
        const [error, socket] = result;
        if (error !== null || socket === null) leave();
        else {
          const connection = new UndiciConnection(socket, budget);
          bySocket.set(socket, connection);
          const forget = budget.join(connection);
          socket.once('close', () => {
            forget();
            leave();
          });
        }
        done(...result);
      });
    });
  };
