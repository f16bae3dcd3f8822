import { randomUUID } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { PoolPlan } from '@limpet/config';
import type { UpstreamPlan } from '@limpet/core';
import type { ReceivedRequest } from './harness.ts';

/** An external upstream on its own port. */
export class TestUpstream {
  readonly name: string;
  readonly received: (ReceivedRequest & { readonly body: string })[] = [];
  readonly server: Server;
  readonly sockets = new Set<Socket>();
  port = 0;
  /** If set, it listens there instead of on a port. */
  socketPath: string | null = null;
  readonly #protocol: string;

  /** Without a handler it answers with its name. `tls`: it speaks https. */
  constructor(
    name: string,
    handler: ((request: IncomingMessage, response: ServerResponse) => void) | null = null,
    tls: ServerOptions | null = null,
  ) {
    this.name = name;
    this.#protocol = tls === null ? 'http' : 'https';
    this.server = tls === null ? createServer() : createTlsServer(tls);
    // Announced in Keep-Alive, so that no test depends on when an idle connection is closed.
    this.server.keepAliveTimeout = 60_000;
    this.server.on('connection', (socket: Socket) => {
      this.sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => this.sockets.delete(socket));
    });
    this.server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const chunks: Buffer[] = [];
      request.on('data', (chunk: Buffer) => chunks.push(chunk));
      request.on('end', () => {
        const { method = '', url = '', rawHeaders, headers } = request;
        this.received.push({ method, url, rawHeaders, headers, body: Buffer.concat(chunks).toString('latin1') });
        if (handler === null) response.end(name);
        else handler(request, response);
      });
    });
  }

  async listen(): Promise<this> {
    const where = this.socketPath === null ? { port: this.port, host: '127.0.0.1' } : { path: this.socketPath };
    await new Promise<void>((resolve) => this.server.listen(where, resolve));
    if (this.socketPath === null) this.port = (this.server.address() as AddressInfo).port;
    return this;
  }

  /** Moves to a Unix socket, whose file is removed when it dies. */
  async onSocket(): Promise<this> {
    await this.die();
    this.socketPath = join(tmpdir(), `limpet-${randomUUID().slice(0, 8)}.sock`);
    return this.listen();
  }

  /** Closes all its sockets at once, as with kill -9. It can listen again, on the same port. */
  async die(): Promise<void> {
    const closed = new Promise((resolve) => this.server.close(resolve));
    for (const socket of this.sockets) {
      if (this.socketPath === null) socket.resetAndDestroy();
      else socket.destroy();
    }
    await closed;
  }

  get plan(): UpstreamPlan {
    const url = this.socketPath !== null ? `unix:${this.socketPath}` : `${this.#protocol}://127.0.0.1:${this.port}`;
    return { name: this.name, url, weight: 1, requestsMax: null };
  }
}

/** A pool of these upstreams for every host and path, by load alone. */
export const poolOf = (programs: readonly TestUpstream[], fields: Partial<PoolPlan> = {}): PoolPlan => ({
  name: 'default',
  hosts: [],
  paths: [],
  upstreams: programs.map(({ plan }) => plan),
  stickiness: [],
  failback: false,
  check: null,
  slowStartMs: 0,
  caFile: null,
  isVerified: true,
  ...fields,
});
