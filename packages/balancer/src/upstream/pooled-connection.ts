import { connect, type Socket } from 'node:net';
import { type BodyChunk, messageBuffer, SocketWriter } from '../connection/bytes.ts';
import { guardEvents } from '../connection/exceptions.ts';
import { Upload } from '../http/request-body.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { announcedIdleMarginMs, announcedIdleMsMax, unreadMs } from '../limits/limits.ts';
import { canProveUnread, connectOptionsOf, type Endpoint, isCutByReset } from './endpoint.ts';
import { type ReceivedHead, ResponseReader, type ResponseSink, readBuffer } from './response-reader.ts';
import { sendUpload } from './send-upload.ts';
import {
  type ExchangeController,
  hasClosed,
  type OutgoingRequest,
  type ResponseHandler,
  unreadError,
} from './upstream-client.ts';
import { writeRequestHead } from './write-request.ts';

class ExchangeControl implements ExchangeController {
  /** Null once the exchange is over. */
  connection: PooledConnection | null;
  isPaused = false;
  provesUnread = false;
  isReused = false;
  readonly finishesUploads = true;

  constructor(connection: PooledConnection) {
    this.connection = connection;
  }

  abort(reason: Error): void {
    this.connection?.fail(reason);
  }

  hangUp(): void {
    this.connection?.socket.end();
  }

  pause(): void {
    this.isPaused = true;
    this.connection?.socket.pause();
  }

  resume(): void {
    this.isPaused = false;
    this.connection?.socket.resume();
  }
}

/**
 * One connection to a worker or an external upstream. It carries one request at a time, and is in one of these states:
 *
 * - Connecting: `#writer` is null, and the first request waits in `#sending`.
 * - Busy: `#handler` receives the response.
 * - Idle: `#handler` is null. Any byte that arrives now closes the connection.
 * - Finishing an upload: the response is whole, and the connection closes once the upstream has all of `#upload`.
 * - Closed: `fail` leads here from every state, and tells the handler if there is one.
 */
export class PooledConnection implements ResponseSink {
  /** Index among the connections of its pool. */
  at = 0;
  readonly socket: Socket;
  readonly #endpoint: Endpoint;
  readonly #reader = new ResponseReader(this);
  /** Called when its response is whole. */
  readonly #onIdle: (connection: PooledConnection) => void;
  #handler: ResponseHandler | null = null;
  #control: ExchangeControl | null = null;
  /** Waits for the connection. */
  #sending: OutgoingRequest | null = null;
  /** Null until it is connected. */
  #writer: SocketWriter | null = null;
  /** It is closed after this response. */
  #isLast = false;
  /** The last final head, if the end of the connection ends its body. */
  #untilClose: ResponseHead | null = null;
  #keepAlive = '';
  #upload: Upload | null = null;
  #hasFailedWrite = false;
  /** The length of the last request, of which the worker may have left a part unread. */
  #lastBytes = 0;
  /** How long it may be idle. */
  idleMs: number;
  /** When it became idle, in the time of `performance.now()`. */
  idleSinceMs = 0;
  /** The pool's checks since its request was sent, or since the last interim response. */
  checks = 0;
  /** How long it waits for the final head; 0: for ever, or it does not wait for one. */
  timeoutMs = 0;

  constructor(endpoint: Endpoint, idle: (one: PooledConnection) => void, closed: (one: PooledConnection) => void) {
    this.#endpoint = endpoint;
    this.#onIdle = idle;
    this.idleMs = endpoint.idleMs;
    const onread = { buffer: readBuffer, callback: (length: number) => this.#onRead(length) };
    const socket = connect({ ...connectOptionsOf(endpoint), onread });
    this.socket = socket;
    guardEvents(socket, socket);
    // A turn later: the connection may have been made while this process was busy.
    const timer = setTimeout(
      () => setImmediate(() => this.#writer !== null || this.fail(notConnected)),
      endpoint.connectMs,
    ).unref();
    socket.on('connect', () => {
      this.#writer = new SocketWriter(socket);
      clearTimeout(timer);
      const sending = this.#sending;
      this.#sending = null;
      if (sending !== null) this.#write(this.#writer, sending);
    });
    socket.on('end', () => this.#end(hasClosed));
    socket.on('error', (error) => this.#onError(error));
    socket.on('close', () => {
      clearTimeout(timer);
      this.fail(hasClosed);
      closed(this);
    });
  }

  get isClosed(): boolean {
    return this.socket.destroyed;
  }

  send(sending: OutgoingRequest): void {
    this.#handler = sending.handler;
    if (this.#writer !== null) this.#write(this.#writer, sending);
    else this.#sending = sending;
  }

  /** Ends the connection, and the exchange on it if there is one. */
  fail(error: Error): void {
    this.socket.destroy();
    this.#upload?.destroy();
    this.#leave()?.failed(error);
  }

  head({ head, isLast, keepAlive, namesBody }: ReceivedHead): void {
    this.checks = 0;
    if (head.status >= 200) {
      this.timeoutMs = 0;
      this.#isLast = isLast;
      // A refusal by Limpet needs no body, and an unread body can still be sent to another node.
      if (head.verdict !== undefined) this.#upload?.destroy();
      this.#untilClose = head.isUntilClose ? head : null;
      if (this.#endpoint.isExternal) {
        if (keepAlive.length !== this.#keepAlive.length || !keepAlive.startsWith(this.#keepAlive))
          this.#applyKeepAlive(keepAlive.text);
        // A body that follows a 204 or 304 after all would be taken for the next client's response.
        this.#isLast ||= this.idleMs <= 0 || (namesBody && head.bytes === 0);
      }
    }
    this.#handler?.head(head);
  }

  data(chunk: BodyChunk): void {
    this.#handler?.data(chunk);
  }

  end(trailers?: readonly string[]): void {
    if (this.#control?.isPaused) this.socket.resume();
    this.#leave()?.end(trailers);
  }

  #applyKeepAlive(value: string): void {
    this.#keepAlive = value;
    const seconds = /timeout=([0-9]+)/.exec(value)?.[1];
    this.idleMs =
      seconds === undefined
        ? this.#endpoint.idleMs
        : Math.min(1000 * Number(seconds) - announcedIdleMarginMs, this.#endpoint.idleMsMax ?? announcedIdleMsMax);
  }

  #write(writer: SocketWriter, request: OutgoingRequest): void {
    const { head, body, handler, timeoutMs } = request;
    this.checks = 0;
    this.timeoutMs = timeoutMs;
    const control = new ExchangeControl(this);
    control.isReused = this.#lastBytes > 0;
    this.#control = control;
    this.#reader.begin(head.method);
    handler.started(control);
    if (this.#handler === null) return;
    if (body instanceof Upload) {
      writeRequestHead(messageBuffer.begin(), request, body.declaredLength);
      this.socket.cork();
      writer.send(messageBuffer);
      this.#upload = body;
      const onReset = (): void => {
        this.#hasFailedWrite = true;
      };
      sendUpload(this.socket, body, (error) => this.fail(error), onReset);
      this.socket.uncork();
      return;
    }
    writeRequestHead(messageBuffer.begin(), request, body.length);
    if (body.length > 0) messageBuffer.bytes(body);
    const { length } = messageBuffer;
    control.provesUnread = canProveUnread(this.#endpoint, length, this.#lastBytes);
    this.#lastBytes = length;
    writer.send(messageBuffer);
  }

  /** Linux resets a Unix socket only if its peer has closed with unread bytes (contributing/design.md). After EPIPE no byte was written. */
  #onError(error: NodeJS.ErrnoException): void {
    const isReset = error.code === 'ECONNRESET';
    if (isReset && (this.#endpoint.isExternal || this.#upload !== null)) this.#end(error);
    else this.fail(this.#control?.provesUnread && (isReset || error.code === 'EPIPE') ? unreadError : error);
  }

  /** True, for Node: go on reading. */
  #onRead(length: number): true {
    const fault = this.#handler === null ? 'bytes without a request' : this.#read(length);
    if (fault !== null) this.fail(Object.assign(new Error(fault), { code: 'LIMPET_NO_ANSWER' }));
    // Released only after the whole read, so that extra bytes after a response are not taken for the next response.
    else if (this.#handler === null && !this.isClosed) this.#afterResponse();
    return true;
  }

  #afterResponse(): void {
    // After an early response the upstream may take the rest of the body for a request.
    const hasUnsentBytes = this.socket.writableLength > 0;
    if (this.#upload !== null) this.#closeAfter(this.#upload);
    else if (this.#isLast || hasUnsentBytes || this.socket.writableEnded) this.socket.destroy();
    else this.#onIdle(this);
  }

  /** A worker closes the connection when its app has read the body, or reads no more. The timeout is for one that does not. */
  #closeAfter(upload: Upload): void {
    const { socket } = this;
    socket.setTimeout(unreadMs).on('timeout', () => {
      if (socket.writableEnded || socket.writableLength > 0) socket.destroy();
    });
    // Node may end a response with an empty write. After a full close that would fail, and the worker would lose the unread body.
    const close = (): void => void (this.#endpoint.isExternal ? socket.destroySoon() : socket.end());
    if (upload.readableEnded && this.#endpoint.isExternal && socket.writableLength === 0) socket.destroy();
    else if (upload.readableEnded) close();
    else if (upload.destroyed) socket.destroy();
    else upload.once('end', close);
  }

  #read(length: number): string | null {
    const handler = this.#handler;
    try {
      return this.#reader.readBorrowed(readBuffer, length);
    } catch (error) {
      handler?.threw(error);
      this.socket.destroy();
      return null;
    }
  }

  #end(error: Error): void {
    const head = this.#untilClose;
    if (head === null || !isCutByReset(head, this.socket, this.#endpoint, this.#hasFailedWrite)) this.#reader.close();
    this.fail(error);
  }

  /** Ends the exchange and returns its handler; null: there is none. */
  #leave(): ResponseHandler | null {
    const handler = this.#handler;
    if (this.#control !== null) this.#control.connection = null;
    this.#handler = null;
    this.#control = null;
    this.#sending = null;
    return handler;
  }
}

const notConnected = Object.assign(new Error('no connection in time'), { code: 'ETIMEDOUT' });
