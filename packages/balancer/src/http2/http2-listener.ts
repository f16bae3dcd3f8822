import type { TLSSocket } from 'node:tls';
import { clientLimitsDefault } from '@limpet/core';
import type { SendQueues } from '../connection/send-queues.ts';
import type { BalancerContext } from '../proxy/context.ts';
import { handleRequest, type IncomingRequest } from '../proxy/handle-request.ts';
import type { BalancerSettings } from '../state/cluster-state.ts';
import { Http2Connection, type Http2Owner } from './http2-connection.ts';

/** The HTTP/2 connections of the public port. */
export class Http2Listener implements Http2Owner {
  readonly #context: BalancerContext;
  readonly #queues: SendQueues;
  readonly #onRequest: () => void;
  readonly #connections = new Set<Http2Connection>();
  #isDraining = false;
  #lookedAtMs = performance.now();

  /** `onRequest`: called with each request. */
  constructor(context: BalancerContext, queues: SendQueues, onRequest: () => void) {
    this.#context = context;
    this.#queues = queues;
    this.#onRequest = onRequest;
  }

  /** Takes a connection that has negotiated h2. */
  accept(socket: TLSSocket): void {
    const { clientLimits = clientLimitsDefault } = this.#context.cluster.settings ?? {};
    const connection = new Http2Connection(socket, clientLimits, this.#queues, this);
    this.#connections.add(connection);
    // Its TLS handshake was still running when the drain began.
    if (this.#isDraining) connection.drain();
  }

  async serve(arrival: IncomingRequest): Promise<void> {
    this.#onRequest();
    try {
      await handleRequest(this.#context, arrival);
    } catch (error) {
      this.#context.log.error({ err: error }, 'a request failed');
      arrival.down.cut();
    }
  }

  exceeded(what: string): void {
    this.#context.log.warn({}, `an HTTP/2 connection was closed: too many ${what}`);
  }

  closed(connection: Http2Connection): void {
    this.#connections.delete(connection);
  }

  /** Enforces the timeouts for idle and slow clients. */
  look({ clientLimits, keepAliveMs }: Pick<BalancerSettings, 'clientLimits' | 'keepAliveMs'>, nowMs: number): void {
    const passedMs = nowMs - this.#lookedAtMs;
    this.#lookedAtMs = nowMs;
    for (const connection of this.#connections) connection.look(clientLimits, keepAliveMs, passedMs, nowMs);
  }

  /** Sends GOAWAY on every connection, so that clients send new requests elsewhere. */
  drain(): void {
    this.#isDraining = true;
    for (const connection of this.#connections) connection.drain();
  }

  /** No stream waits for its response, or for its client to take it. */
  get hasAnswered(): boolean {
    return [...this.#connections].every((connection) => connection.hasAnswered);
  }

  /** Closes the connections that have no request, and each other one after its last. */
  close(): void {
    for (const connection of this.#connections) connection.close();
  }

  destroy(): void {
    for (const connection of this.#connections) connection.destroy();
  }
}
