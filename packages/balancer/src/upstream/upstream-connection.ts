import { connect, type NetConnectOpts, type Socket } from 'node:net';
import { messageBuffer } from '../bytes/message-buffer.ts';
import { SocketWriter } from '../connection/socket-writer.ts';
import type { BodyChunk } from '../http/body-chunk.ts';
import { announcedIdleMarginMs, announcedIdleMsMax } from '../limits/limits.ts';
import type { ExchangeController, ResponseHandler } from './dispatch.ts';
import { type OutgoingRequest, writeRequestHead } from './outgoing-request.ts';
import type { ReceivedHead } from './plain-response.ts';
import { ResponseReader, type ResponseSink } from './response-reader.ts';

/** Where the connections of a pool go. */
export interface Endpoint {
  readonly address: NetConnectOpts;
  readonly connectMs: number;
  /** How long a connection may be idle, unless an external upstream announces its own limit. */
  readonly idleMs: number;
  /** It closes idle connections by itself, and its responses do not name their request. */
  readonly isExternal: boolean;
}

const readBytes = 64 * 1024;
/** All connections read into this: to allocate memory for each read, as Node does otherwise, takes longer than the read. */
const sharedBuffer = Buffer.allocUnsafeSlow(readBytes);

class ExchangeControl implements ExchangeController {
  /** Null once the exchange is over. */
  connection: UpstreamConnection | null;
  isPaused = false;

  constructor(connection: UpstreamConnection) {
    this.connection = connection;
  }

  abort(reason: Error): void {
    this.connection?.fail(reason);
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

/** One connection to a worker or an external upstream: one request at a time. Bytes that arrive while there is none end it. */
export class UpstreamConnection implements ResponseSink {
  readonly socket: Socket;
  readonly #endpoint: Endpoint;
  readonly #reader = new ResponseReader(this);
  /** Called when its response is whole. */
  readonly #idle: (connection: UpstreamConnection) => void;
  #buffer = sharedBuffer;
  #handler: ResponseHandler | null = null;
  #control: ExchangeControl | null = null;
  /** Waits for the connection. */
  #sending: OutgoingRequest | null = null;
  /** Null until it is connected. */
  #writer: SocketWriter | null = null;
  /** It is closed after this response. */
  #isLast = false;
  #keepAlive = '';
  /** How long it may be idle. */
  idleMs: number;
  /** When it became idle, in the time of `performance.now()`. */
  idleSinceMs = 0;
  /** The pool's checks since its request was sent, or since the last interim response. */
  looks = 0;
  /** How long it waits for the final head; 0: for ever, or it does not wait for one. */
  answerMs = 0;

  constructor(endpoint: Endpoint, idle: (one: UpstreamConnection) => void, closed: (one: UpstreamConnection) => void) {
    this.#endpoint = endpoint;
    this.#idle = idle;
    this.idleMs = endpoint.idleMs;
    const onread = { buffer: () => this.#buffer, callback: (length: number) => this.#take(length) };
    const socket = connect({ ...endpoint.address, onread });
    this.socket = socket;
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
    socket.on('end', () => this.#end());
    socket.on('error', (error: NodeJS.ErrnoException) => {
      // A server that closes without having read the whole request ends its response with a reset.
      if (endpoint.isExternal && error.code === 'ECONNRESET') this.#reader.close();
      this.fail(error);
    });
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
    this.#leave()?.failed(error);
  }

  head({ head, isLast, keepAlive, namesBody }: ReceivedHead): void {
    this.looks = 0;
    if (head.status >= 200) {
      this.answerMs = 0;
      this.#isLast = isLast;
      if (this.#endpoint.isExternal) {
        if (keepAlive.length !== this.#keepAlive.length || !keepAlive.startsWith(this.#keepAlive))
          this.#followKeepAlive(keepAlive.text);
        // A body that follows a 204 or 304 after all would be taken for the next client's response.
        this.#isLast ||= this.idleMs <= 0 || (namesBody && head.bytes === 0);
      }
    }
    this.#handler?.head(head);
  }

  data(chunk: BodyChunk): void {
    this.#handler?.data(chunk);
  }

  end(): void {
    if (this.#control?.isPaused) this.socket.resume();
    this.#leave()?.end();
  }

  #followKeepAlive(value: string): void {
    this.#keepAlive = value;
    const seconds = /timeout=([0-9]+)/.exec(value)?.[1];
    this.idleMs =
      seconds === undefined
        ? this.#endpoint.idleMs
        : Math.min(1000 * Number(seconds) - announcedIdleMarginMs, announcedIdleMsMax);
  }

  #write(writer: SocketWriter, request: OutgoingRequest): void {
    const { head, body, handler, answerMs } = request;
    this.looks = 0;
    this.answerMs = answerMs;
    this.#control = new ExchangeControl(this);
    this.#reader.begin(head.method);
    handler.started(this.#control);
    if (this.#handler === null) return;
    writeRequestHead(messageBuffer.begin(), request);
    if (body.length > 0) messageBuffer.bytes(body);
    writer.send(messageBuffer);
  }

  /** True, for Node: go on reading. */
  #take(length: number): true {
    const fault = this.#handler === null ? 'bytes without a request' : this.#read(length);
    if (fault !== null) this.fail(Object.assign(new Error(fault), { code: 'LIMPET_NO_ANSWER' }));
    // Released only after the whole read, so that extra bytes after a response are not taken for the next response.
    else if (this.#handler === null && !this.isClosed) {
      // After an early response the upstream may take the rest of the body for a request.
      if (this.#isLast || this.socket.writableLength > 0) this.socket.destroy();
      else this.#idle(this);
    }
    return true;
  }

  /** Large pieces are read into memory of their own, and passed on without a copy. */
  #read(length: number): string | null {
    const bytes = this.#buffer;
    const isLarge = length > readBytes / 2;
    this.#buffer = isLarge ? Buffer.allocUnsafeSlow(readBytes) : sharedBuffer;
    try {
      if (isLarge && bytes !== sharedBuffer) return this.#reader.read(bytes.subarray(0, length));
      return this.#reader.readBorrowed(bytes, length);
    } catch (error) {
      // An exception while one response is handled must not end the process.
      return `it cannot be handled: ${error instanceof Error ? error.message : 'unknown error'}`;
    }
  }

  #end(): void {
    this.#reader.close();
    this.fail(hasClosed);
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

const hasClosed = new Error('the connection has closed');
const notConnected = Object.assign(new Error('no connection in time'), { code: 'ETIMEDOUT' });
