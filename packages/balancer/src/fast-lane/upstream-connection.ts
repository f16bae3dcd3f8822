import { connect, type Socket } from 'node:net';
import { readPieces } from '@limpet/transport';
import type { Dispatcher } from 'undici';
import { connectionTokens } from '../fields.ts';
import { connectTimeoutMs } from '../limits.ts';
import { asksToSignIn } from '../signed-connections.ts';
import { AnswerReader, type AnswerSink, valuesOf } from './answer-reader.ts';

type Handler = Dispatcher.DispatchHandler;

/** A request as it is written, and who takes its answer. */
export interface Sending {
  readonly method: string;
  readonly head: string;
  readonly body: Buffer | null;
  readonly handler: Handler;
  /** The head of its answer is waited for this long; 0: for ever. */
  readonly answerMs: number;
}

/** The control of one exchange. Void once the exchange is over: the connection then carries somebody else's. */
class Control implements Dispatcher.DispatchController {
  rawHeaders: Buffer[] | string[] | null = null;
  rawTrailers = null;
  aborted = false;
  reason: Error | null = null;
  paused = false;
  #connection: WorkerConnection | null;

  constructor(connection: WorkerConnection) {
    this.#connection = connection;
  }

  release(): void {
    this.#connection = null;
  }

  abort(reason: Error): void {
    if (this.#connection === null) return;
    this.aborted = true;
    this.reason = reason;
    this.#connection.fail(reason);
  }

  pause(): void {
    this.paused = true;
    this.#connection?.pause();
  }

  resume(): void {
    this.paused = false;
    this.#connection?.resume();
  }
}

/** One connection to a worker: one request at a time, and whatever comes while there is none ends it. */
export class WorkerConnection implements AnswerSink {
  readonly #socket: Socket;
  readonly #reader = new AnswerReader(this);
  /** Called when its answer is whole, and when it has closed. */
  readonly #idle: (connection: WorkerConnection) => void;
  readonly #closed: (connection: WorkerConnection) => void;
  #handler: Handler | null = null;
  #control: Control | null = null;
  /** Waits for the connection. */
  #sending: Sending | null = null;
  #isConnected = false;
  /** The worker closes it behind this answer. */
  #isLast = false;
  /** When its request was sent, or its last answer was whole: by the pool's count. */
  since = 0;
  answerMs = 0;

  constructor(path: string, idle: (one: WorkerConnection) => void, closed: (one: WorkerConnection) => void) {
    this.#idle = idle;
    this.#closed = closed;
    const socket = connect({ path, onread: readPieces((piece) => this.#take(piece)) });
    this.#socket = socket;
    socket.setTimeout(connectTimeoutMs, () => {
      if (!this.#isConnected) this.fail(new Error('no connection in time'));
    });
    socket.on('connect', () => {
      this.#isConnected = true;
      socket.setTimeout(0);
      const sending = this.#sending;
      this.#sending = null;
      if (sending !== null) this.#write(sending);
    });
    socket.on('end', () => this.#end());
    socket.on('error', (error) => this.fail(error));
    socket.on('close', () => {
      this.fail(new Error('the connection has closed'));
      this.#closed(this);
    });
  }

  get isClosed(): boolean {
    return this.#socket.destroyed;
  }

  get isBusy(): boolean {
    return this.#handler !== null;
  }

  /** Its request waits for the head of an answer. */
  get isUnanswered(): boolean {
    return this.#control?.rawHeaders === null;
  }

  send(sending: Sending): void {
    this.#handler = sending.handler;
    this.answerMs = sending.answerMs;
    if (this.#isConnected) this.#write(sending);
    else this.#sending = sending;
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  /** Ends the connection, and the exchange on it if there is one. */
  fail(error: Error): void {
    this.#socket.destroy();
    const handler = this.#handler;
    if (handler === null) return;
    const control = this.#control ?? new Control(this);
    this.#leave();
    handler.onResponseError?.(control, error);
  }

  head(status: number, reason: string, lines: readonly string[]): void {
    const control = this.#control;
    if (control === null) return;
    control.rawHeaders = lines as string[];
    if (status >= 200)
      this.#isLast =
        asksToSignIn(status, lines) ||
        valuesOf(lines, 'connection').some((value) => connectionTokens(value).includes('close'));
    this.#handler?.onResponseStart?.(control, status, {}, reason);
  }

  data(piece: Buffer): void {
    if (this.#control !== null) this.#handler?.onResponseData?.(this.#control, piece);
  }

  end(): void {
    const handler = this.#handler;
    const control = this.#control;
    if (handler === null || control === null) return;
    this.#leave();
    // The next request may be sent before this one is told: but not on a connection that is held back.
    if (control.paused) this.#socket.resume();
    handler.onResponseEnd?.(control, {});
  }

  #write({ method, head, body, handler }: Sending): void {
    const control = new Control(this);
    this.#control = control;
    this.#reader.begin(method);
    handler.onRequestStart?.(control, null);
    if (this.#handler === null) return;
    if (body === null) {
      this.#socket.write(head, 'latin1');
      return;
    }
    this.#socket.cork();
    this.#socket.write(head, 'latin1');
    this.#socket.write(body);
    this.#socket.uncork();
  }

  #take(piece: Buffer): void {
    const isWanted = this.#handler !== null;
    const fault = isWanted ? this.#reader.read(piece) : 'bytes without a request';
    if (fault !== null) this.fail(Object.assign(new Error(fault), { code: 'LIMPET_NO_ANSWER' }));
    // Only now: what comes behind an answer in its last piece must not meet the next request.
    else if (isWanted && this.#handler === null && !this.#socket.destroyed) {
      if (this.#isLast) this.#socket.destroy();
      else this.#idle(this);
    }
  }

  #end(): void {
    if (this.#handler !== null && this.#reader.close()) this.#socket.destroy();
    else this.fail(new Error('the worker has closed the connection'));
  }

  #leave(): void {
    this.#control?.release();
    this.#handler = null;
    this.#control = null;
    this.#sending = null;
  }
}
