import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import { TLSSocket, Server as TlsServer } from 'node:tls';
import { assert, SwapRemoveSet } from '@limpet/core';
import { readDirectly, SocketWriter, stopReadingDirectly } from '../connection/bytes.ts';
import { closeIfStillIdle, isEndedByClient, lingeringClose, serveHalfClosed } from '../connection/closing.ts';
import { endAfter, runGuarded } from '../connection/exceptions.ts';
import { takeListeners } from '../connection/take-listeners.ts';
import { addressOf, clientPortOf } from '../http/addresses.ts';
import { emptyBody, type RequestBody } from '../http/request-body.ts';
import { lastPipelined } from '../http1/pipelining.ts';
import { abortConnection } from '../http1/refusal.ts';
import { cachedHeadBytesMax, idleSlackMs, liveBodyMs, pipelinedMax, readAheadBytes } from '../limits/limits.ts';
import { ConnectionCache } from '../proxy/connection-cache.ts';
import type { OnRequestEnd } from '../proxy/request.ts';
import { ProxyRequest } from '../proxy/request.ts';
import type { BalancerContext } from '../proxy/route-request.ts';
import { ownRouteOf, routeRequest } from '../proxy/route-request.ts';
import type { BalancerSettings } from '../state/cluster-state.ts';
import { loggedOf } from '../telemetry/access-log.ts';
import { type PlainHead, RequestReader, ResponseWriter } from './messages.ts';

/** A request that is incomplete after this time goes to the careful lane, which has the timeouts for slow clients. */
const timeoutMs = 500;

/**
 * Intercepts the connections of the careful lane's server and serves plain requests itself. At any other request it hands the connection
 * over permanently, starting at that request's first byte.
 */
export class FastLane {
  readonly context: BalancerContext;
  readonly #server: HttpServer;
  readonly #connections = new SwapRemoveSet<ClientConnection>();
  readonly counts = { connections: 0, switched: 0 };
  readonly #passToCarefulLane: (socket: Socket) => void;

  constructor(server: HttpServer, context: BalancerContext) {
    this.#server = server;
    this.context = context;
    const event = server instanceof TlsServer ? 'secureConnection' : 'connection';
    this.#passToCarefulLane = takeListeners(server, event);
    server.on(event, (socket: Socket) => this.#accept(socket));
  }

  /** New requests are served here. */
  get isOpen(): boolean {
    return this.#server.listening;
  }

  /** The careful lane takes over, from a request's first byte on. */
  switchLane(connection: ClientConnection, socket: Socket): void {
    this.counts.switched += 1;
    this.forget(connection);
    this.#passToCarefulLane(socket);
  }

  forget(connection: ClientConnection): void {
    this.#connections.leave(connection);
  }

  /** Hands slow connections over, and closes those that have been idle for `keepAliveMs`. */
  checkTimeouts(keepAliveMs: number, nowMs: number): void {
    for (const connection of [...this.#connections]) {
      if (connection.isBusy) continue;
      const ms = nowMs - connection.sinceMs;
      if (connection.isMidway) {
        if (ms > timeoutMs) switchLane(connection);
      } else if (ms > keepAliveMs + idleSlackMs) closeIfStillIdle(connection.socket);
    }
  }

  /** The port is closing: incomplete requests go to the careful lane, which responds and then closes their connections. */
  refuseNew(): void {
    for (const connection of [...this.#connections]) if (connection.isMidway) connection.switchLane();
  }

  closeIdle(): void {
    for (const connection of [...this.#connections]) {
      if (!connection.isBusy && !connection.isMidway) connection.socket.destroy();
    }
  }

  close(): void {
    for (const connection of [...this.#connections]) connection.socket.destroy();
  }

  #accept(socket: Socket): void {
    // A connection of the careful lane is emitted again after an ignored upgrade.
    if (lastPipelined(socket) !== null || this.context.cluster.settings?.lane === 'careful')
      this.#passToCarefulLane(socket);
    else {
      this.counts.connections += 1;
      this.#connections.enter(new ClientConnection(this, socket));
    }
  }
}

/** Maximum reads for one request. A request that needs more goes to the careful lane, which has the timeouts for slow clients. */
const chunksMax = 8;
/** Maximum bytes buffered for an incomplete request. Larger ones go to the careful lane, which limits the total over all requests. */
const partialBytesMax = 16 * 1024;

/** A client in the fast lane: reads plain requests, one after the other, and gives the rest to the careful lane. */
class ClientConnection {
  /** Index in the lane's set of connections. */
  at = 0;
  readonly #lane: FastLane;
  readonly #socket: Socket;
  readonly #writer: SocketWriter;
  readonly #reader: RequestReader;
  readonly #cache = new ConnectionCache();
  /** Received, and not served yet. */
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** Number of reads for the current request. */
  #count = 0;
  /** How many bytes there must be before it is worth reading again. */
  #wanted = 1;
  #response: ResponseWriter | null = null;
  /** Pipelined requests that have begun after the connection had closed. */
  #servedAfterClose = 0;
  /** Responses that are written, and that the kernel has not taken completely. */
  #unsent = 0;
  /** What follows when it has. `close`: the client has said that it sends nothing more (RFC 9112 §9.6). */
  #afterSent: 'stay' | 'linger' | 'close' = 'stay';
  /** Of the request that is being served. */
  #plain: PlainHead | null = null;
  #beganMs = 0;
  #isReading = false;
  /** Runs while the head is complete and the body is not. */
  #bodyTimer: NodeJS.Timeout | null = null;
  /** When the connection became idle, or began to wait for the rest of a request, on the monotonic clock. */
  sinceMs = performance.now();

  constructor(lane: FastLane, socket: Socket) {
    this.#lane = lane;
    this.#socket = socket;
    this.#writer = new SocketWriter(socket);
    this.#reader = new RequestReader({
      address: addressOf(socket),
      port: clientPortOf(socket),
      isSecure: socket instanceof TLSSocket,
    });
    readDirectly(socket, this.#onData);
    socket.on('end', this.#onEnd).on('close', this.#onClose);
    socket.on('error', this.#onError).on('drain', this.#onDrain);
  }

  get socket(): Socket {
    return this.#socket;
  }

  /** A request is running, or its response is still being sent. */
  get isBusy(): boolean {
    return this.#response !== null || this.#socket.writableLength > 0;
  }

  /** Part of a request has come. */
  get isMidway(): boolean {
    return this.#response === null && this.#bytes > 0;
  }

  switchLane(): void {
    const socket = this.#socket;
    this.#detach();
    // Node's parser reads past the socket's stream, so new bytes would overtake any chunk that a pause leaves there. It gets only one.
    for (let chunk = socket.read(); chunk !== null; chunk = socket.read()) this.#chunks.push(chunk);
    const bytes = this.#drainChunks();
    if (bytes.length > 0) socket.unshift(bytes);
    this.#lane.switchLane(this, socket);
    socket.resume();
  }

  #detach(): void {
    this.#stopBodyTimer();
    stopReadingDirectly(this.#socket, this.#onData);
    this.#socket.off('end', this.#onEnd).off('close', this.#onClose);
    this.#socket.off('error', this.#onError).off('drain', this.#onDrain);
  }

  readonly #onData = (chunk: Buffer): void => {
    this.#count += 1;
    try {
      if (this.#response === null && this.#bytes === 0) this.#readRequest(chunk);
      else this.#append(chunk);
    } catch (error) {
      // `readDirectly` emits no event, so the socket's guard does not see it.
      endAfter(error, this.#socket);
    }
  };

  #append(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#response === null) this.#readPending();
    // Backpressure: further pipelined requests stay in the kernel.
    else if (this.#bytes > readAheadBytes) this.#socket.pause();
  }

  readonly #onEnd = (): void => {
    const response = this.#response;
    if (response !== null) {
      // The response is written, and waits only for the client to take it.
      const isWaiting = this.#plain === null && !response.isLast;
      response.isLast ||= this.#bytes === 0;
      serveHalfClosed(this.#socket, this.#beganMs, () => this.#response ?? response);
      if (isWaiting && response.isLast) this.#lingerWhenSent();
    } else if (this.#bytes > 0) {
      const { responseHeaders } = this.#lane.context.cluster.settings ?? {};
      abortConnection(this.#socket, 'LIMPET_BAD_REQUEST', { responseHeaders });
    } else this.#socket.end();
  };

  #lingerWhenSent(): void {
    this.#afterSent = 'linger';
    this.#writer.whenSent(this.#onSent);
  }

  #stopBodyTimer(): void {
    if (this.#bodyTimer !== null) clearTimeout(this.#bodyTimer);
    this.#bodyTimer = null;
  }

  readonly #onClose = (): void => {
    this.#stopBodyTimer();
    this.#lane.forget(this);
    const response = this.#response;
    if (response === null || response.isGone) return;
    if (response.isWritten) this.#onDrain();
    else {
      response.isGone = true;
      response.listener?.clientLeft();
    }
  };

  /** The 'close' event follows and cleans up. */
  readonly #onError = (): void => {};

  readonly #onDrain = (): void => {
    const response = this.#response;
    if (response === null) return;
    if (this.#plain !== null) response.listener?.drained?.();
    else if (!response.isLast) this.#next(performance.now());
  };

  #drainChunks(): Buffer {
    const [first] = this.#chunks;
    const bytes = this.#chunks.length === 1 && first !== undefined ? first : Buffer.concat(this.#chunks);
    this.#chunks = [];
    this.#bytes = 0;
    return bytes;
  }

  /** A loop and no recursion: thousands of pipelined requests may each end at once, with an error page. */
  #readPending(): void {
    if (this.#isReading) return;
    this.#isReading = true;
    try {
      while (this.#response === null && this.#bytes > 0 && (this.#bytes >= this.#wanted || this.#isTooMuch))
        this.#readRequest(this.#drainChunks());
    } finally {
      this.#isReading = false;
    }
  }

  get #isTooMuch(): boolean {
    return this.#count >= chunksMax || this.#bytes > partialBytesMax;
  }

  /** Serves the request that the bytes begin with, waits for its rest, or hands the connection over. */
  #readRequest(bytes: Buffer): void {
    const { settings } = this.#lane.context.cluster;
    const plain = settings === null ? 'careful' : this.#reader.read(bytes, bytes.length, settings);
    const hasEnded = isEndedByClient(this.#socket);
    const mayServe = settings !== null && (this.#lane.isOpen || hasEnded);
    if (plain === 'more') this.#awaitMore(bytes, bytes.length + 1);
    else if (plain === 'careful' || !mayServe || !isForwarded(plain, settings)) {
      // The careful lane cannot take over a connection that has ended.
      if (hasEnded) this.#lingerWhenSent();
      else {
        this.#keep(bytes);
        this.switchLane();
      }
    } else {
      const bodyAt = plain.received.length;
      const end = bodyAt + plain.bodyBytes;
      if (end > bytes.length) {
        // A slow body is forwarded as it arrives, by the careful lane.
        this.#bodyTimer ??= setTimeout(switchLane, liveBodyMs, this);
        this.#awaitMore(bytes, end);
        return;
      }
      if (end < bytes.length) this.#keep(bytes.subarray(end));
      this.#serve(plain, end === bodyAt ? emptyBody : { kind: 'whole', bytes: bytes.subarray(bodyAt, end) }, settings);
    }
  }

  #awaitMore(bytes: Buffer, wanted: number): void {
    if (isEndedByClient(this.#socket)) {
      this.#stopBodyTimer();
      this.#lingerWhenSent();
      return;
    }
    this.#keep(bytes);
    this.#wanted = wanted;
    if (this.#isTooMuch) this.switchLane();
    else if (this.#count === 1) this.sinceMs = performance.now();
  }

  #keep(bytes: Buffer): void {
    this.#chunks = [bytes];
    this.#bytes = bytes.length;
  }

  #serve(plain: PlainHead, body: RequestBody, settings: BalancerSettings): void {
    const { context } = this.#lane;
    const response = new ResponseWriter(this.#writer, plain.head, settings.keepAliveMs);
    response.isGone = this.#socket.destroyed;
    response.isLast ||= this.#socket.readableEnded && this.#bytes === 0;
    this.#stopBodyTimer();
    this.#beganMs = performance.now();
    this.#plain = plain;
    this.#response = response;
    this.#count = 0;
    this.#wanted = 1;
    context.responses.count += 1;
    // The cache keeps the cookies while the connection is idle.
    const cache = plain.received.length <= cachedHeadBytesMax ? this.#cache : new ConnectionCache();
    routeRequest(context, new ProxyRequest(context, plain.head, body, response, this.#onRequestEnd, cache));
  }

  readonly #onRequestEnd: OnRequestEnd = (request, end) => {
    const { traffic, accessLog } = this.#lane.context;
    const response = this.#response;
    const plain = this.#plain;
    assert(response !== null && plain !== null, 'a request ends once');
    this.#plain = null;
    // A buffered response has begun only now.
    const nowMs = end.kind === 'buffered' ? response.sinceMs : performance.now();
    traffic.record('fast', response, request, this.#beganMs);
    if (accessLog.wants(response.status))
      accessLog.write(loggedOf(plain.head), 'fast', response, request, nowMs - this.#beganMs);
    if (!response.isWritten) response.cut();
    const { isLast } = response;
    if (isLast) this.#afterSent = plain.head.isLast && plain.bodyBytes === 0 ? 'close' : 'linger';
    this.#unsent += 1;
    this.#writer.whenSent(this.#onSent);
    if (!isLast) this.#next(nowMs);
  };

  /** The lingering close starts only now, because a large download may take long. */
  readonly #onSent = (): void => {
    this.#lane.context.responses.count -= this.#unsent;
    this.#unsent = 0;
    if (this.#afterSent !== 'stay') this.#leave(this.#afterSent === 'close');
  };

  /** Continues with pipelined requests, once the client has read most of the last response, or has left. */
  #next(nowMs: number): void {
    const socket = this.#socket;
    const mayGoOn = socket.destroyed
      ? isEndedByClient(socket) && this.#servedAfterClose++ < pipelinedMax
      : !socket.writableNeedDrain;
    if (!mayGoOn) return;
    this.#response = null;
    this.sinceMs = nowMs;
    if (this.#bytes === 0) return;
    if (socket.isPaused()) socket.resume();
    this.#readPending();
  }

  /** A client that has said that it sends nothing more, and has kept to that, needs no lingering close. */
  #leave(isSilent: boolean): void {
    const socket = this.#socket;
    // TLS ends with an alert of its own.
    if (socket.destroyed || (isSilent && this.#bytes === 0 && !(socket instanceof TLSSocket))) {
      socket.destroy();
      return;
    }
    this.#detach();
    this.#lane.forget(this);
    lingeringClose(socket);
  }
}

const switchLane = (connection: ClientConnection): void => runGuarded(connection.socket, () => connection.switchLane());

/** False: the balancer responds itself, which only the careful lane does. */
function isForwarded(
  { head, bodyBytes }: PlainHead,
  { healthPath, clientLimits, maintenance }: BalancerSettings,
): boolean {
  if (maintenance !== null || ownRouteOf(head, healthPath) !== null) return false;
  return clientLimits.bodyBytes === 0 || bodyBytes <= clientLimits.bodyBytes;
}
