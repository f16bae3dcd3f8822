import type { IncomingMessage, ServerResponse } from 'node:http';
import { type Duplex, Readable } from 'node:stream';
import { isEndedByClient } from '../connection/closing.ts';
import { runGuarded } from '../connection/exceptions.ts';
import { ClientDownstream } from '../http/downstream.ts';
import type { BodySource } from '../http/request-body.ts';
import { pipelinedMax } from '../limits/limits.ts';

/**
 * Serializes the requests of one connection. Node's parser keeps reading during a response, and emits pipelined requests, upgrades and
 * parse errors at once, even after the balancer has sent `Connection: close`.
 */
export class PipelinedRequest {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly body: BodySource;
  readonly down: ClientDownstream;
  /** When its last byte was read, in the time of `performance.now()`. */
  receivedMs = Number.POSITIVE_INFINITY;
  /** The previous request. Cleared at the start, or a keep-alive connection would retain all its requests. */
  #before: PipelinedRequest | null;
  /** How many requests of the connection have not begun. */
  readonly #waiting: { count: number };
  #isStarted = false;
  #isDropped = false;
  #isHandled = false;
  #onHandled: (() => void) | null = null;

  constructor(request: IncomingMessage, response: ServerResponse) {
    this.request = request;
    this.response = response;
    this.body = {
      stream: request,
      bytesRead: 0,
      get isWhole() {
        return request.complete;
      },
    };
    this.down = new ClientDownstream(request, response, this.body);
    // The parser pushes null behind the last byte. The 'end' event comes much later if the body waits for the app.
    request.push = (chunk, encoding) => {
      if (chunk === null) this.receivedMs = performance.now();
      return Readable.prototype.push.call(request, chunk, encoding);
    };
    // Node destroys a request with its connection. One that has arrived whole still runs, and needs the body that is in its buffer.
    request.destroy = (error) =>
      error && request.complete ? request : (Readable.prototype.destroy.call(request, error) as IncomingMessage);
    this.#before = newest.get(request.socket) ?? null;
    this.#waiting = this.#before === null ? { count: 0 } : this.#before.#waiting;
    newest.set(request.socket, this);
  }

  /**
   * Calls `start` when the earlier requests are finished (RFC 9112 §9.3.2), unless the balancer ends the connection with them. A request
   * that has arrived whole also starts if its client has left by then.
   */
  begin(start: () => Promise<void>): void {
    // A waiting request costs the client thirty bytes, and the balancer a hundred times as much.
    this.#waiting.count += 1;
    if (this.#waiting.count > pipelinedMax) this.request.socket.destroy();
    const run = () => {
      this.#waiting.count -= 1;
      this.#isStarted = true;
      this.#before = null;
      if (this.#isDropped) return;
      void start().then(() => {
        this.#isHandled = true;
        this.#onHandled?.();
        this.#onHandled = null;
      });
    };
    if (this.#before === null) run();
    else this.#before.#afterwards(run);
    if (this.#before !== null) this.#before.#afterClientLeft(() => this.#runWithoutClient(run));
  }

  /** Calls back when this request has been handled, if the client has closed the connection before the end of the response. */
  #afterClientLeft(next: () => void): void {
    const { socket } = this.request;
    const go = () => {
      if (!this.down.isLast && socket.destroyed && isEndedByClient(socket)) runGuarded(socket, next);
    };
    const awaitClose = () => (socket.destroyed ? go() : void this.response.once('close', go));
    if (this.#isHandled) awaitClose();
    else this.#onHandled = awaitClose;
  }

  #runWithoutClient(run: () => void): void {
    if (this.#isStarted || !this.request.complete) return;
    this.down.isGone = true;
    run();
  }

  /**
   * Used when parsing has stopped: calls back after the responses to all complete requests. Calls back at once if the running request's
   * body is broken, because nothing else would end that request.
   */
  breakOff(refuse: () => void): void {
    if (this.request.complete) this.#afterwards(refuse);
    else if (this.#isStarted || this.#before === null) refuse();
    else {
      this.#isDropped = true;
      this.#before.#afterwards(refuse);
    }
  }

  /** Makes this the last request of its connection. Calls back when its response is out. */
  end(close: () => void): void {
    this.down.isLast = true;
    if (this.response.closed) close();
    else this.response.once('close', close);
  }

  /** The request that is running, or ran last. */
  get running(): PipelinedRequest {
    let turn: PipelinedRequest = this;
    while (!turn.#isStarted && turn.#before !== null) turn = turn.#before;
    return turn;
  }

  #afterwards(next: () => void): void {
    const go = () => {
      // After a refusal or `Connection: close`, a further request would run although its response cannot be sent.
      if (!this.down.isLast && !this.request.socket.destroyed) next();
    };
    if (this.response.closed) go();
    else this.response.once('close', go);
  }
}

const newest = new WeakMap<Duplex, PipelinedRequest>();

/** The newest request of the connection, if it had any. */
export const lastPipelined = (socket: Duplex): PipelinedRequest | null => newest.get(socket) ?? null;

/** Calls back when every request before an upgrade or CONNECT is answered. Node's server has released the socket. */
export function afterPipelined(socket: Duplex, next: () => void): void {
  const turn = lastPipelined(socket);
  if (turn === null) {
    next();
    return;
  }
  // Node no longer forwards 'drain' to the running response.
  const onDrain = () => turn.running.response.emit('drain');
  socket.on('drain', onDrain);
  turn.breakOff(() => {
    socket.off('drain', onDrain);
    next();
  });
}
