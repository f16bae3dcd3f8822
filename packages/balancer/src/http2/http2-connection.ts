import {
  constants,
  type IncomingHttpHeaders,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { TLSSocket } from 'node:tls';
import type { ClientLimits } from '@limpet/core';
import { ReadProgress, type SendQueues } from '../connection/send-queues.ts';
import { addressOf } from '../http/addresses.ts';
import type { RemotePeer } from '../http/forwarded.ts';
import {
  connectionMegabytesMax,
  controlFramesMax,
  cookieCrumbsMax,
  http2WindowMs,
  invalidFramesMax,
  lingerMs,
  refusedStreamsMax,
  resetsMax,
  responseHeadBytesMax,
  streamsMax,
  streamWindowBytes,
} from '../limits/limits.ts';
import { TokenBucket } from '../limits/token-bucket.ts';
import type { IncomingRequest } from '../proxy/handle-request.ts';
import { Http2Request, type StreamStart } from './http2-request.ts';
import { Http2StallDetector } from './stall-detector.ts';

/** Size of a line in a header list beside its name and value (RFC 9113 §6.5.2). */
const lineOverheadBytes = 32;

/** Twice what a head may be is read: up to there a client hears 431, beyond its stream is reset. */
const sessionOptions = ({ headBytes, headerLines }: ClientLimits) => ({
  maxSessionInvalidFrames: invalidFramesMax,
  maxSessionRejectedStreams: refusedStreamsMax,
  maxSessionMemory: connectionMegabytesMax,
  maxHeaderListPairs: 2 * headerLines + cookieCrumbsMax,
  maxSendHeaderBlockLength: 2 * responseHeadBytesMax,
  settings: {
    maxConcurrentStreams: streamsMax,
    initialWindowSize: streamWindowBytes,
    maxHeaderListSize: 2 * (headBytes + (headerLines + cookieCrumbsMax) * lineOverheadBytes),
  },
});

/** What a connection needs of its front. */
export interface Http2Owner {
  /** Serves a request; resolves when nothing more is done for it, whether its client is there or not. */
  serve(arrival: IncomingRequest): Promise<void>;
  /** A client went beyond a limit and its connection was closed. */
  exceeded(what: string): void;
  closed(connection: Http2Connection): void;
}

/**
 * One HTTP/2 connection of a client. Frames, header compression and flow control are Node's; here each stream becomes a
 * request like any other, and what a client could overwhelm us with is counted.
 */
export class Http2Connection {
  readonly #session: ServerHttp2Session;
  readonly #socket: TLSSocket;
  readonly #owner: Http2Owner;
  readonly #peer: RemotePeer;
  readonly #queues: SendQueues;
  readonly #stallDetector: Http2StallDetector;
  /** Streams that are open. */
  readonly #open = new Set<Http2Request>();
  /** Requests that something is still done for. One whose stream was reset counts: else resets would buy work without bound (CVE-2023-44487, CVE-2025-8671). */
  #running = 0;
  readonly #resets = new TokenBucket(resetsMax, http2WindowMs, performance.now());
  readonly #controls = new TokenBucket(controlFramesMax, http2WindowMs, performance.now());
  #hasServed = false;
  /** Its client is told, or about to be, that no further stream is served. */
  #isDrained = false;
  #idleSinceMs = performance.now();
  /** Since when the session is over and only its socket is left. */
  #overSinceMs: number | null = null;

  constructor(socket: TLSSocket, limits: ClientLimits, queues: SendQueues, owner: Http2Owner) {
    this.#owner = owner;
    this.#queues = queues;
    this.#socket = socket;
    this.#peer = { address: addressOf(socket), isSecure: true, port: socket.remotePort };
    const session = performServerHandshake(socket, sessionOptions(limits));
    this.#session = session;
    this.#stallDetector = new Http2StallDetector(session, socket, performance.now());
    // A stream whose body waits for its worker must not keep the others' from coming.
    session.setLocalWindowSize(streamsMax * streamWindowBytes);
    session.on('error', () => {});
    session.on(
      'stream',
      (stream: ServerHttp2Stream, fields: IncomingHttpHeaders, flags: number, list: readonly string[]) =>
        this.#accept({ stream, fields, flags, list }),
    );
    // Each costs its sender next to nothing (CVE-2019-9512, -9513, -9515).
    for (const event of ['ping', 'remoteSettings', 'priority'] as const) session.on(event, () => this.#countControl());
    session.on('close', () => owner.closed(this));
  }

  /** Tells the client to send no further requests: the ones it has begun are served, any other it may send elsewhere. */
  drain(): void {
    this.#isDrained = true;
    if (!this.#session.destroyed && !this.#session.closed) this.#session.goaway(constants.NGHTTP2_NO_ERROR);
  }

  /** Closes the connection once no stream is open. */
  close(): void {
    this.#session.close();
  }

  get hasAnswered(): boolean {
    return this.#open.size === 0;
  }

  destroy(): void {
    this.#session.destroy();
  }

  /**
   * Ends what is held without use: the connection, or single requests. `keepAliveMs`: how long it may be without any after its
   * first. `passedMs`: since the last look.
   */
  look(limits: ClientLimits, keepAliveMs: number, passedMs: number, nowMs: number): void {
    if (this.#isOver(nowMs) || this.#stallDetector.isReached(nowMs)) {
      this.#socket.destroy();
      return;
    }
    for (const arrival of this.#open) arrival.look(limits, passedMs, nowMs);
    const idleMax = this.#hasServed ? keepAliveMs : limits.headTimeMs;
    if (this.#open.size === 0 && nowMs - this.#idleSinceMs >= idleMax) this.close();
  }

  /** Everything is said, and the client has had its time to close: Node would wait for it, and for its reading, for ever. */
  #isOver(nowMs: number): boolean {
    const isEnding = this.#session.destroyed || (this.#session.closed && this.#open.size === 0);
    this.#overSinceMs = isEnding ? (this.#overSinceMs ?? nowMs) : null;
    return this.#overSinceMs !== null && nowMs - this.#overSinceMs >= lingerMs;
  }

  #accept(start: StreamStart): void {
    const { stream } = start;
    const arrival = new Http2Request(start, this.#peer, new ReadProgress(this.#socket, this.#queues));
    stream.on('error', () => {});
    stream.on('priority', () => this.#countControl());
    stream.once('close', () => this.#closed(stream, arrival));
    this.#hasServed = true;
    this.#open.add(arrival);
    this.#stallDetector.stir(performance.now());
    // Reset in the packet that it came in.
    if (stream.closed) return;
    // A stream can still come ahead of the GOAWAY, which names the last one of its own moment: served, its client would send it again.
    if (this.#isDrained || this.#running >= streamsMax) {
      stream.close(constants.NGHTTP2_REFUSED_STREAM);
      return;
    }
    this.#running += 1;
    void this.#owner.serve(arrival).finally(() => {
      this.#running -= 1;
    });
  }

  #closed(stream: ServerHttp2Stream, arrival: Http2Request): void {
    this.#open.delete(arrival);
    this.#idleSinceMs = performance.now();
    this.#stallDetector.stir(this.#idleSinceMs);
    // By whichever side: a client can also make a server do it (CVE-2025-8671).
    const isReset = stream.rstCode !== constants.NGHTTP2_NO_ERROR || (stream.aborted && !arrival.down.isEnded);
    if (isReset && !arrival.down.isCut && !this.#resets.take(performance.now())) this.#exceed('resets of streams');
  }

  #countControl(): void {
    if (!this.#controls.take(performance.now())) this.#exceed('PING, SETTINGS and PRIORITY frames');
  }

  #exceed(what: string): void {
    if (this.#session.destroyed) return;
    this.#session.destroy(new Error(what), constants.NGHTTP2_ENHANCE_YOUR_CALM);
    this.#owner.exceeded(what);
  }
}
