import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { ServerResponse } from 'node:http';
import type { Server, Socket } from 'node:net';
import { afterInput } from '@limpet/system';
import { openServer } from './app-socket.ts';

const requestChannel = 'http.server.request.start';

/**
 * The way to the app's server while the app listens but is not ready, when no balancer sends it requests. The checks of `--ready-path` take
 * it, and so do the app's calls to its own port.
 */
export class EarlySocket {
  readonly #opened = Promise.withResolvers<string>();
  /** Resolves with the socket's path when it is open. */
  readonly path = this.#opened.promise;
  #server: Server | null = null;
  readonly #connections = new Set<Socket>();
  #isClosed = false;

  get isClosed(): boolean {
    return this.#isClosed;
  }

  async open(path: string, accept: (socket: Socket) => void): Promise<void> {
    subscribe(requestChannel, this.#onRequest);
    this.#server = await openServer({ path }, (socket) => {
      this.#connections.add(socket);
      socket.once('close', () => {
        this.#connections.delete(socket);
        this.#endIfUnused();
      });
      accept(socket);
    });
    this.#opened.resolve(path);
  }

  /** Call when the app is ready. Later calls of the app go through the balancer, and those that have begun go on. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // A connection that the app has just made is accepted in the next turn of the event loop.
    void this.path.then(() =>
      afterInput(() => {
        this.#server?.close();
        this.#endIfUnused();
      }),
    );
  }

  #endIfUnused(): void {
    if (this.#connections.size === 0 && !this.#server?.listening) unsubscribe(requestChannel, this.#onRequest);
  }

  /** The app's HTTP client would use a kept connection for later requests too, whose sessions must be saved. */
  readonly #onRequest = (started: unknown): void => {
    const { socket, response } = started as { readonly socket: Socket; readonly response: ServerResponse };
    if (this.#connections.has(socket)) response.shouldKeepAlive = false;
  };
}
