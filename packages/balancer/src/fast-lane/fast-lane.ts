import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import { SwapRemoveSet } from '@limpet/core';
import { lastPipelined } from '../http1/pipelining.ts';
import { idleSlackMs } from '../limits/limits.ts';
import type { BalancerContext } from '../proxy/context.ts';
import { ClientConnection, type FastLaneHooks } from './client-connection.ts';

/** What has not come whole within this goes to the careful lane, which has the clocks for slow clients. */
const timeoutMs = 500;

/**
 * Stands in front of the careful lane's server, on the same port: plain requests are read and answered here, and a connection
 * with anything else is given to that server, at a request's first byte and for good.
 */
export class FastLane implements FastLaneHooks {
  readonly context: BalancerContext;
  readonly request: () => void;
  readonly #server: HttpServer;
  readonly #connections = new SwapRemoveSet<ClientConnection>();
  /** Connections that have come, and those that were given to the careful lane. */
  readonly counts = { connections: 0, handedOver: 0 };
  /** The careful lane's own way to take a connection. */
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

  /** Gives those on who are slow, and closes those who have been idle for `keepAliveMs`. */
  look(keepAliveMs: number, nowMs: number): void {
    for (const connection of [...this.#connections]) {
      if (connection.isBusy) continue;
      const ms = nowMs - connection.sinceMs;
      if (connection.isMidway) {
        if (ms > timeoutMs) connection.handOver();
      } else if (ms > keepAliveMs + idleSlackMs) closeUnused(connection);
    }
  }

  /** Gives on what has begun to come: the port is closing, and the careful lane knows how to end a connection with an answer. */
  refuseNew(): void {
    for (const connection of [...this.#connections]) if (connection.isMidway) connection.handOver();
  }

  /** Closes the connections on which nothing is going on. */
  closeIdle(): void {
    for (const connection of [...this.#connections]) {
      if (!connection.isBusy && !connection.isMidway) connection.socket.destroy();
    }
  }

  close(): void {
    for (const connection of [...this.#connections]) connection.socket.destroy();
  }

  #accept(socket: Socket): void {
    // It has been in the careful lane, and comes again because its upgrade is not spoken.
    if (lastPipelined(socket) !== null || this.context.cluster.settings?.lane === 'careful') this.#speak(socket);
    else {
      this.counts.connections += 1;
      this.#connections.enter(new ClientConnection(this, socket));
    }
  }
}

/** Unless a request waits in the socket: the second of two turns comes right after a look at all of them. */
function closeUnused({ socket }: ClientConnection): void {
  const { bytesRead } = socket;
  setImmediate(() => {
    setImmediate(() => {
      if (socket.bytesRead === bytesRead) socket.destroy();
    });
  });
}
