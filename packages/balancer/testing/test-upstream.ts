import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo, Socket } from 'node:net';
import type { PoolPlan, UpstreamPlan } from '@limpet/core';
import type { ReceivedRequest } from './harness.ts';

/** An external upstream on its own port. */
export class TestUpstream {
  readonly name: string;
  readonly received: (ReceivedRequest & { readonly body: string })[] = [];
  readonly server: Server;
  readonly sockets = new Set<Socket>();
  port = 0;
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
    await new Promise<void>((resolve) => this.server.listen(this.port, '127.0.0.1', resolve));
    this.port = (this.server.address() as AddressInfo).port;
    return this;
  }

  /** Closes all its sockets at once, as with kill -9. It can listen again, on the same port. */
  async die(): Promise<void> {
    const closed = new Promise((resolve) => this.server.close(resolve));
    for (const socket of this.sockets) socket.resetAndDestroy();
    await closed;
  }

  get plan(): UpstreamPlan {
    const url = `${this.#protocol}://127.0.0.1:${this.port}`;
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
