import type { IncomingMessage } from 'node:http';
import { isIPv6 } from 'node:net';
import { ConnectionBudget, ConnectionPool } from '@limpet/balancer/client';
import { connectionAuthScheme } from '@limpet/core';

/** An idle connection may hold the thread of the command that a write, with its new connection, has to wait for. */
const idleMs = 500;
/** Longer than the kernel tries. A command whose backlog is full is only busy. */
const connectMs = 180_000;

/** The connections to the command at one address. */
export class CommandPools {
  readonly #origin: URL;
  /** For the requests that may run twice. */
  readonly #shared: ConnectionPool;
  /** For all others. It keeps no connection. */
  readonly #singleUse: ConnectionPool;
  /** By the connection of a visitor, which NTLM signs in as a whole. */
  readonly #dedicated = new WeakMap<object, ConnectionPool>();

  constructor(host: string, port: number) {
    this.#origin = new URL(`http://${isIPv6(host) ? `[${host}]` : host}:${port}`);
    this.#shared = this.#createPool(idleMs);
    this.#singleUse = this.#createPool(0);
  }

  poolFor({ socket, headers: { authorization } }: IncomingMessage, isRepeatable: boolean): ConnectionPool {
    if (authorization !== undefined && connectionAuthScheme.test(authorization))
      return this.#dedicated.getOrInsertComputed(socket, () => this.#createPool(idleMs));
    return this.#dedicated.get(socket) ?? (isRepeatable ? this.#shared : this.#singleUse);
  }

  /** Closes the shared connections, each after its response. */
  close(): void {
    this.#shared.close();
  }

  #createPool(idleMs: number): ConnectionPool {
    const endpoint = { origin: this.#origin, socketPath: null, tls: null, connectMs, isExternal: true };
    return new ConnectionPool({ ...endpoint, idleMs, idleMsMax: idleMs }, new ConnectionBudget());
  }
}
