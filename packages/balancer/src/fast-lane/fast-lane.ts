import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { SwapRemoveSet } from '@limpet/core';
import { lastPipelined } from '../http1/pipelining.ts';
import { idleSlackMs } from '../limits/limits.ts';
import type { BalancerContext } from '../proxy/context.ts';
import { ClientConnection, type FastLaneHooks } from './client-connection.ts';

/** A request that is incomplete after this time goes to the careful lane, which has the timeouts for slow clients. */
const timeoutMs = 500;

/**
 * Intercepts the connections of the careful lane's server and serves plain requests itself. At any other request it hands the connection
 * over permanently, starting at that request's first byte.
 */
export class FastLane implements FastLaneHooks {
  readonly context: BalancerContext;
  readonly request: () => void;
  readonly #server: HttpServer;
  readonly #connections = new SwapRemoveSet<ClientConnection>();
  readonly counts = { connections: 0, handedOver: 0 };
  /** Passes a connection to the careful lane's listeners. */
  readonly #speak: (socket: Socket) => void;

  constructor(server: HttpServer, context: BalancerContext, request: () => void) {
    this.#server = server;
    this.context = context;
    this.request = request;
    const event = server instanceof TlsServer ? 'secureConnection' : 'connection';
    const listeners = server.listeners(event) as ((socket: Socket) => void)[];
    server.removeAllListeners(event);
    this.#speak = (socket) => {
      for (const listener of listeners) listener.call(server, socket);
    };
    server.on(event, (socket: Socket) => this.#accept(socket));
  }

  get isOpen(): boolean {
    return this.#server.listening;
  }

  handOver(connection: ClientConnection, socket: Socket): void {
    this.counts.handedOver += 1;
    this.forget(connection);
    this.#speak(socket);
  }

  forget(connection: ClientConnection): void {
    this.#connections.leave(connection);
  }

  /** Hands slow connections over, and closes those that have been idle for `keepAliveMs`. */
  look(keepAliveMs: number, nowMs: number): void {
    for (const connection of [...this.#connections]) {
      if (connection.isBusy) continue;
      const ms = nowMs - connection.sinceMs;
      if (connection.isMidway) {
        if (ms > timeoutMs) connection.handOver();
      } else if (ms > keepAliveMs + idleSlackMs) closeUnused(connection);
    }
  }

  /** The port is closing: incomplete requests go to the careful lane, which responds and then closes their connections. */
  refuseNew(): void {
    for (const connection of [...this.#connections]) if (connection.isMidway) connection.handOver();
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
    if (lastPipelined(socket) !== null || this.context.cluster.settings?.lane === 'careful') this.#speak(socket);
    else {
      this.counts.connections += 1;
      this.#connections.enter(new ClientConnection(this, socket));
    }
  }
}

/** Closes the connection unless a request waits unread. Two `setImmediate` calls ensure that the event loop has polled the socket. */
function closeUnused({ socket }: ClientConnection): void {
  const { bytesRead } = socket;
  setImmediate(() => {
    setImmediate(() => {
      if (socket.bytesRead === bytesRead) socket.destroy();
    });
  });
}
