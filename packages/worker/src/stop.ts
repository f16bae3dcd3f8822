import type { Server } from 'node:http';
import type { AppRequestHandler } from './admission/app-request-handler.ts';
import type { RunningRequests } from './admission/running-requests.ts';
import type { WebSockets } from './http/websockets.ts';
import type { AppSocketPath } from './listen/app-socket.ts';

/** The time for the app's own shutdown, unless the supervisor sets one. */
const ownEndMsDefault = 2_000;
/** Time to read the requests that a balancer sent before it knew of the stop, so that they get their 421. */
const onTheirWayMs = 50;

export interface StopTimes {
  /** The period over which WebSockets are closed. */
  readonly spreadMs?: number;
  /** From SIGTERM to the end of the process. */
  readonly ownEndMs?: number;
}

export class GracefulStop {
  readonly #endpoint: AppSocketPath;
  readonly #running: RunningRequests;
  readonly #webSockets: WebSockets;
  #admission: AppRequestHandler | null = null;
  #server: Server | null = null;
  #stopping = false;
  #graceMs = 0;
  readonly #own = (): void => this.#signalled();
  #isSupervised: () => boolean = () => true;
  #flush: () => Promise<unknown> = async () => {};
  #beforeStop: () => void = () => {};

  constructor(endpoint: AppSocketPath, running: RunningRequests, webSockets: WebSockets) {
    this.#endpoint = endpoint;
    this.#running = running;
    this.#webSockets = webSockets;
  }

  get stopping(): boolean {
    return this.#stopping;
  }

  /** Called when the stop begins. */
  beforeStop(act: () => void): void {
    this.#beforeStop = act;
  }

  serves(server: Server): void {
    this.#server = server;
  }

  /**
   * Ignores SIGTERM and SIGINT while there is a supervisor. A service manager signals every process of a cluster, and workers that exited
   * at once would drop the requests that the supervisor is about to drain. Without a supervisor the signals stop the worker. The app's own
   * signal listeners run as usual.
   */
  watch(
    admission: AppRequestHandler,
    isSupervised: () => boolean,
    graceMs: number,
    flush: () => Promise<unknown>,
  ): void {
    this.#admission = admission;
    this.#isSupervised = isSupervised;
    this.#graceMs = graceMs;
    this.#flush = flush;
    process.on('SIGTERM', this.#own);
    process.on('SIGINT', this.#own);
  }

  #signalled(): void {
    if (!this.#isSupervised()) void this.stopAlone(this.#graceMs);
  }

  /** Stops without a supervisor. The whole cluster is assumed to be stopping, so the store is flushed. */
  stopAlone(graceMs: number): Promise<void> {
    return this.stop(graceMs, { last: this.#flush });
  }

  /**
   * Refuses new requests, waits up to `graceMs` for running ones while closing WebSockets over `spreadMs`, calls `last`, and exits with
   * code 0. If the app has SIGTERM listeners, they run before the exit, as they would without Limpet, for up to `ownEndMs`.
   */
  async stop(
    graceMs: number,
    { spreadMs = 0, ownEndMs = ownEndMsDefault, last }: StopTimes & { readonly last?: () => Promise<unknown> } = {},
  ): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    this.#beforeStop();
    const endsAt = performance.now() + graceMs;
    this.#admission?.stop();
    this.#endpoint.shut();
    const webSocketsClosed = Promise.race([this.#webSockets.closeAll(spreadMs), after(graceMs)]);
    await after(Math.min(onTheirWayMs, graceMs));
    this.#server?.closeIdleConnections();
    await this.#running.idle(endsAt - performance.now());
    await webSocketsClosed;
    await last?.();
    this.#server?.closeIdleConnections();
    process.removeListener('SIGTERM', this.#own);
    if (process.listenerCount('SIGTERM') === 0) process.exit(0);
    // Referenced: it ends the process even when the app's listener closes everything and forgets to exit.
    setTimeout(() => process.exit(0), ownEndMs);
    process.emit('SIGTERM', 'SIGTERM');
  }
}

const after = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
