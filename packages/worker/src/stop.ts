import type { Server } from 'node:http';
import type { AppRequestHandler } from './admission/app-request-handler.ts';
import type { RunningRequests } from './admission/running-requests.ts';
import type { WebSockets } from './http/websockets.ts';
import type { AppSocketPath } from './listen/app-socket.ts';

/** What the app gets for its own end where no supervisor says how long. */
const ownEndMsDefault = 2_000;
/** A request that a balancer has sent before it knew of the stop is in a socket here, unread, and must find its 421. */
const onTheirWayMs = 50;

export interface StopTimes {
  /** WebSockets are closed evenly over so many milliseconds. */
  readonly spreadMs?: number;
  /** From SIGTERM to the end of the process. */
  readonly ownEndMs?: number;
}

/** The end of a worker in good order. */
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
   * SIGTERM and SIGINT from outside do nothing while there is a supervisor: a service manager signals every process of a
   * cluster, and workers that went at once would take the requests with them that the supervisor is about to drain. Without a supervisor they stop the worker.
   * The app's own listeners for a signal run as the app wrote them.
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

  /** The same without a supervisor: the whole cluster is taken to end, so the store is flushed. */
  stopAlone(graceMs: number): Promise<void> {
    return this.stop(graceMs, { last: this.#flush });
  }

  /**
   * Takes nothing new, lets running requests end for at most `graceMs` and closes WebSockets over `spreadMs` of it, does
   * `last`, then ends the process: by the app's own SIGTERM listeners where it has some (that is how it would be told
   * without Limpet), which have `ownEndMs` for it, and with exit code 0.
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
