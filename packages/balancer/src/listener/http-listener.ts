import type { AddressInfo, ListenOptions, Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { clientLimitsDefault } from '@limpet/core';
import { acceptProxyProtocol } from '../connection/accept-proxy-protocol.ts';
import { setKeepAliveTimeout } from '../connection/keep-alive.ts';
import { SendQueues } from '../connection/send-queues.ts';
import type { Tls } from '../connection/tls.ts';
import { closeOnTlsError } from '../connection/tls-errors.ts';
import { FastLane } from '../fast-lane/fast-lane.ts';
import { addressOf } from '../http/addresses.ts';
import { applyLimits, createHttp1Server, type Http1Server } from '../http1/server.ts';
import { Http2Listener } from '../http2/http2-listener.ts';
import { ConnectionCounter } from '../limits/connection-counter.ts';
import { crowdedGraceMs, crowdedStallMs, lookEveryMs } from '../limits/limits.ts';
import type { Semaphore } from '../limits/semaphore.ts';
import { type ReportedLimit, warnOfLimit } from '../log/limit-warnings.ts';
import type { BalancerContext } from '../proxy/context.ts';
import type { BalancerSettings } from '../state/cluster-state.ts';
import { closePorts } from './close-ports.ts';
import { closeUnidentified, limitConnections } from './limit-connections.ts';
import { SlowClients } from './slow-clients.ts';

type ListenTarget = ListenOptions & { readonly fd?: number };

/** What a front tells, and asks. */
export interface HttpListenerEvents {
  /** Whether requests wait for a connection to a worker. */
  isCrowded(): boolean;
  /** A request has come. */
  request(): void;
  error(error: NodeJS.ErrnoException): void;
}

/**
 * The port that clients connect to: HTTP/1.1 and, where it is asked for, HTTP/2 on it. And, where it is asked for, the port
 * that tells clients who speak plain HTTP to come here.
 */
export class HttpListener {
  readonly #server: Http1Server;
  readonly #redirect: Http1Server | null;
  readonly #tls: Tls | null;
  readonly #http2: Http2Listener | null = null;
  readonly #fast: FastLane;
  readonly #context: BalancerContext;
  readonly #events: HttpListenerEvents;
  readonly #queues = new SendQueues();
  readonly #slow = new SlowClients(this.#queues, () => warnOfLimit(this.#context.log, 'bodyRate'));
  /** Of both ports: what bounds them bounds this process. */
  readonly #connections = new ConnectionCounter();
  #timer: NodeJS.Timeout | null = null;

  /** `proxyWaiting`: the places of connections whose PROXY header has not come, on both ports. */
  constructor(context: BalancerContext, tls: Tls | null, proxyWaiting: Semaphore, events: HttpListenerEvents) {
    this.#context = context;
    this.#events = events;
    const redirectsTo = context.cluster.settings?.redirectsTo ?? null;
    this.#tls = tls;
    const server = createHttp1Server(context, tls);
    this.#fast = new FastLane(server, context, () => events.request());
    this.#server = this.#prepare(server, events);
    this.#redirect = redirectsTo === null ? null : this.#prepare(createHttp1Server(context, null, redirectsTo), events);
    if (tls?.hasHttp2) this.#http2 = new Http2Listener(context, this.#queues, () => events.request());
    if (tls !== null) guardHandshakes(this.#server, this.#http2);
    if (this.#server instanceof TlsServer) closeOnTlsError(this.#server);
    for (const server of this.#servers) acceptProxyProtocol(server, context, proxyWaiting);
    this.#look();
  }

  #prepare(server: Http1Server, events: HttpListenerEvents): Http1Server {
    server.on('request', () => events.request());
    server.on('error', (error) => events.error(error));
    const watch = (socket: Socket): void => this.#slow.watch(socket, performance.now());
    const enter = server instanceof TlsServer ? () => {} : watch;
    const refused = (limit: ReportedLimit): void => warnOfLimit(this.#context.log, limit);
    limitConnections(server, this.#connections, () => this.#context.cluster.settings, enter, refused);
    server.on('secureConnection', watch);
    return server;
  }

  get #servers(): readonly Http1Server[] {
    return this.#redirect === null ? [this.#server] : [this.#server, this.#redirect];
  }

  /** Null before it listens. */
  get address(): string | AddressInfo | null {
    return this.#server.address();
  }

  /** Null when there is none, or before it listens. */
  get redirectAddress(): string | AddressInfo | null {
    return this.#redirect?.address() ?? null;
  }

  /** `redirect`: where the redirect listens, if there is one. */
  listen(options: ListenTarget, redirect: ListenTarget, done: () => void): void {
    if (this.#server instanceof TlsServer) this.#tls?.follow(this.#server);
    const server = this.#redirect;
    this.#server.listen(options, server === null ? done : () => server.listen(redirect, done));
  }

  /** New limits hold for new connections, and times for all. */
  follow({ clientLimits, keepAliveMs }: BalancerSettings): void {
    for (const server of this.#servers) {
      applyLimits(server, clientLimits);
      setKeepAliveTimeout(server, keepAliveMs);
    }
  }

  /** TLS session tickets are sealed with this from now on. */
  sealWith(ticketKey: Buffer): void {
    this.#tls?.sealWith(ticketKey);
  }

  /** Accepts no more connections, soon; clients that have one are told to take another one for their next request. */
  refuseNew(): void {
    closePorts(this.#servers, () => {
      this.#fast.refuseNew();
      this.#http2?.drain();
    });
  }

  /** How many connections the fast lane has had, and how many of them it has given on. */
  get lanes(): { readonly connections: number; readonly handedOver: number } {
    return this.#fast.counts;
  }

  /** Every request that has begun has its answer, and all of that is with the kernel. */
  get hasAnswered(): boolean {
    return this.#context.responses.count === 0 && this.#http2?.hasAnswered !== false;
  }

  /** Closes the connections on which nothing is going on. */
  closeIdle(): void {
    // For Node a connection is idle once its answer is written, however much of it the client has still to take: none is closed
    // while there is such a one. Whoever asks meanwhile is served, and told to come no more.
    if (this.#context.responses.count === 0) {
      for (const server of this.#servers) server.closeIdleConnections();
      this.#fast.closeIdle();
    }
    this.#http2?.close();
  }

  /** Closes everything at once. */
  close(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#tls?.end();
    for (const server of this.#servers) {
      server.close();
      server.closeAllConnections();
    }
    this.#fast.close();
    this.#http2?.destroy();
  }

  /** Cuts off clients that hold what they do not use, now and from time to time. */
  #look(): void {
    const { settings } = this.#context.cluster;
    const nowMs = performance.now();
    if (settings !== null) {
      const now = this.#events.isCrowded() ? inCrowds(settings) : settings;
      this.#slow.look(now.clientLimits, nowMs);
      this.#http2?.look(now, nowMs);
      this.#fast.look(settings.keepAliveMs, nowMs);
    }
    const { firstByteMs, bodyGraceMs, writeStallMs } = settings?.clientLimits ?? clientLimitsDefault;
    this.#timer = setTimeout(() => this.#look(), lookEveryMs(firstByteMs, bodyGraceMs, writeStallMs)).unref();
  }
}

/** A client that reads nothing, or whose body pauses, holds a connection that others wait for. */
function inCrowds(settings: BalancerSettings): BalancerSettings {
  const { clientLimits } = settings;
  return {
    ...settings,
    clientLimits: {
      ...clientLimits,
      writeStallMs: Math.min(clientLimits.writeStallMs, crowdedStallMs),
      bodyGraceMs: Math.min(clientLimits.bodyGraceMs, crowdedGraceMs),
    },
  };
}

/** Leads each connection behind its handshake to the version of HTTP that was agreed on, if its client is still known. */
function guardHandshakes(server: Http1Server, http2: Http2Listener | null): void {
  const speakHttp1 = server.listeners('secureConnection');
  server.removeAllListeners('secureConnection');
  server.on('secureConnection', (socket: TLSSocket) => {
    // Asked for the first time here: it is another socket than the one that has come in at the door.
    if (addressOf(socket) === '') closeUnidentified(socket);
    else if (http2 !== null && socket.alpnProtocol === 'h2') http2.accept(socket);
    else for (const speak of speakHttp1) speak.call(server, socket);
  });
}
