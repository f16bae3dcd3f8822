import { printable } from '@limpet/core';
import { afterInput } from '@limpet/transport';
import type { RunningRequest, RunningRequests } from './admission/admission.ts';
import type { AppRequestHandler } from './admission/worker-request.ts';
import type { WebSockets } from './http/websockets.ts';
import type { AppSocketPath } from './listen/app-socket.ts';
import { isEventStream, serveUntilLull } from './lull.ts';

/** The time for the app's own shutdown, unless the supervisor sets one. */
const ownEndMsDefault = 2_000;
/** A balancer that has not closed its connections within this time is paused, or has not been told of the stop. */
const disconnectMs = 2_000;
const recheckMs = 5;
/** A signal may come before the close of a dead supervisor's link. It still counts if the link closes within this time. */
const linkCloseMs = 1_000;
/** The time in which a signal that the app has sent to itself reaches its listeners. */
const ownSignalMs = 1_000;
/** Requests that a message names. */
const namedMax = 5;

const signals = ['SIGTERM', 'SIGINT'] as const;
type StopSignal = (typeof signals)[number];

export interface StopTimes {
  /** The period over which WebSockets are closed. */
  readonly spreadMs?: number;
  /** From the app's signal to the end of the process. */
  readonly ownEndMs?: number;
  /** No other worker serves until this one has ended. */
  readonly flushes?: boolean;
}

export class GracefulStop {
  readonly #endpoint: AppSocketPath;
  readonly #running: RunningRequests;
  readonly #webSockets: WebSockets;
  #handler: AppRequestHandler | null = null;
  #stopping = false;
  #graceMs = 0;
  /** The signal listeners of preloads, such as tracing agents. */
  #preloaded: ReadonlySet<unknown> = new Set();
  /** The app has been told to end, and Limpet listens for no signal any more. */
  #hasSignalled = false;
  readonly #own = (): void => this.#signalled();
  #isSupervised: () => boolean = () => true;
  #flush: () => Promise<unknown> = async () => {};
  #onRefusing: (isOnlyNode: boolean) => void = () => {};

  constructor(endpoint: AppSocketPath, running: RunningRequests, webSockets: WebSockets) {
    this.#endpoint = endpoint;
    this.#running = running;
    this.#webSockets = webSockets;
  }

  get stopping(): boolean {
    return this.#stopping;
  }

  /** `act` is called when the worker begins to refuse requests. */
  onRefusing(act: (isOnlyNode: boolean) => void): void {
    this.#onRefusing = act;
  }

  /**
   * Ignores SIGTERM and SIGINT while there is a supervisor. A service manager signals every process of a cluster, and workers that exited
   * at once would drop the requests that the supervisor is about to drain. Without a supervisor the signals stop the worker. The app's own
   * signal listeners run as usual.
   */
  watch(handler: AppRequestHandler, isSupervised: () => boolean, graceMs: number, flush: () => Promise<unknown>): void {
    this.#handler = handler;
    this.#isSupervised = isSupervised;
    this.#graceMs = graceMs;
    this.#flush = flush;
    this.#preloaded = new Set(signals.flatMap((signal) => process.listeners(signal)));
    for (const signal of signals) process.on(signal, this.#own);
  }

  /**
   * Call before the app sends `signal` to itself. Limpet's listener would swallow it, and libraries such as signal-exit act only if theirs
   * is the last listener. So Limpet does not listen until the signal has arrived.
   */
  standAside(signal: NodeJS.Signals): void {
    if (!process.listeners(signal).includes(this.#own)) return;
    process.removeListener(signal, this.#own);
    setTimeout(() => this.#hasSignalled || process.on(signal, this.#own), ownSignalMs).unref();
  }

  #signalled(): void {
    const stopUnsupervised = (): void => {
      if (!this.#isSupervised()) void this.stopAlone(this.#graceMs);
    };
    stopUnsupervised();
    setTimeout(stopUnsupervised, linkCloseMs).unref();
  }

  /** Stops without a supervisor. The whole cluster is assumed to be stopping, so the store is flushed. */
  stopAlone(graceMs: number): Promise<void> {
    return this.stop(graceMs, { last: this.#flush });
  }

  /**
   * Refuses new requests, waits up to `graceMs` for running ones while closing WebSockets over `spreadMs`, calls `last`, and exits with
   * code 0. If the app listens for a stop signal, it gets that before the exit, and `ownEndMs` to end by itself.
   */
  async stop(
    graceMs: number,
    {
      spreadMs = 0,
      ownEndMs = ownEndMsDefault,
      flushes = false,
      last,
    }: StopTimes & { readonly last?: () => Promise<unknown> } = {},
  ): Promise<void> {
    if (this.#stopping) return;
    this.#stopping = true;
    const endsAt = performance.now() + graceMs;
    const lull = flushes && this.#handler !== null ? await serveUntilLull(this.#handler, endsAt, isEventStream) : null;
    this.#handler?.admission.stop();
    this.#endpoint.shut();
    this.#onRefusing(flushes);
    for (const { response } of lull?.remaining ?? []) response?.destroy();
    lull?.release();
    const webSocketsClosed = this.#webSockets.closeAll(lull === null ? spreadMs : 0);
    await this.#running.idle(endsAt - performance.now());
    reportCut(lull === null ? this.#running.open() : lull.remaining.filter((run) => !isEventStream(run)), graceMs);
    await Promise.race([webSocketsClosed, after(endsAt - performance.now(), false)]);
    await this.#untilDisconnected(Math.min(endsAt, performance.now() + disconnectMs));
    await last?.();
    this.#signalApp(ownEndMs);
  }

  /**
   * Leaves it to the balancers to close their connections, and refuses the requests that come until then. If the worker closed one, a
   * request could be on its way, and the balancer could not tell whether that has run.
   */
  async #untilDisconnected(untilMs: number): Promise<void> {
    for (;;) {
      // A connection may be waiting to be accepted.
      await new Promise<void>(afterInput);
      if (!this.#handler?.isConnected || performance.now() >= untilMs) return;
      await after(recheckMs);
    }
  }

  /**
   * Apps from pm2 listen for SIGINT alone. Libraries such as signal-exit listen for both signals, so the app is taken to mean SIGINT if that
   * has more listeners.
   */
  #signalApp(ownEndMs: number): void {
    this.#hasSignalled = true;
    for (const signal of signals) process.removeListener(signal, this.#own);
    const countOwn = (signal: StopSignal): number =>
      process.listeners(signal).filter((one) => !this.#preloaded.has(one)).length;
    const isInterrupt = countOwn('SIGINT') > countOwn('SIGTERM') || process.listenerCount('SIGTERM') === 0;
    const signal: StopSignal = isInterrupt ? 'SIGINT' : 'SIGTERM';
    if (process.listenerCount(signal) === 0) process.exit(0);
    const hasCleanup = countOwn(signal) > 0;
    // Unreferenced, so that an app which closes everything ends as it does under Node alone.
    setTimeout(() => {
      if (hasCleanup)
        process.stdout.write(
          `limpet: the app still ran ${ownEndMs / 1_000} s after ${signal}, and was ended (--kill-timeout)\n`,
        );
      process.exit(0);
    }, ownEndMs).unref();
    process.emit(signal, signal);
  }
}

/** Omits the query, which may contain secrets. */
function reportCut(runs: readonly RunningRequest[], graceMs: number): void {
  if (runs.length === 0) return;
  const names = runs.map(({ response }) => {
    const { method, url, originalUrl = url } = Object(response?.req) as Record<string, string | undefined>;
    return response === null ? 'an upgrade' : `${method} ${originalUrl?.split('?', 1)[0]?.slice(0, 100)}`;
  });
  const what = runs.length === 1 ? '1 request was' : `${runs.length} requests were`;
  const named = printable([...new Set(names)].slice(0, namedMax).join(', '));
  process.stdout.write(`limpet: ${what} cut after ${graceMs / 1_000} s (--drain-time): ${named}\n`);
}

const after = (ms: number, isReferenced = true): Promise<void> =>
  new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    if (!isReferenced) timer.unref();
  });
