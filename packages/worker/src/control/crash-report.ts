import { AsyncLocalStorage } from 'node:async_hooks';
import { channel } from 'node:diagnostics_channel';
import { closeSync, openSync, statSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { join } from 'node:path';
import { attempt, formatAddress, LimpetError, type RequestId, suspicionMs } from '@limpet/core';
import { exchangeChannel } from '@limpet/session';
import { contextOf } from '../admission/worker-request.ts';
import type { ViewFeed } from './control-client.ts';
import type { WorkerIdentity } from './identity.ts';

/** Written by a crashing worker. The running requests are the suspects ("Query of death" in contributing/rules.md). */
interface CrashReportFile {
  readonly running: readonly RequestId[];
  /** The running request whose code ended the process, if that is known. */
  readonly thrower?: RequestId;
  readonly code: number;
  /** With `--as-is`: the signal that has ended the command. */
  readonly signal?: string;
  /** First line of the error that ended it. */
  readonly error?: string;
}

/** The supervisor reads the crash report here after the death. */
const crashReportPath = (run: WorkerIdentity): string =>
  join(run.sockets, `${formatAddress({ id: run.node, incarnation: run.incarnation })}.death`);

/** Keeps the line readable when an app throws a page of JSON. */
const errorCharactersMax = 500;

/** Every crash report touches this file, so that workers which start later know of it too. */
const lastCrashPath = (run: WorkerIdentity): string => join(run.sockets, 'last-crash');

interface TracedRequests {
  /** The request that is being passed to the app. */
  readonly calling: RequestId | null;
}

/**
 * Finds the request for which the current code runs. Beyond the first call of its handler that needs AsyncLocalStorage, which costs time in
 * every request. So it is on only for a while after a worker of the cluster has crashed, when another crash is likely.
 */
export class CrashTracer {
  readonly #run: WorkerIdentity;
  readonly #storage = new AsyncLocalStorage<RequestId | undefined>();
  #requests: TracedRequests | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(run: WorkerIdentity) {
    this.#run = run;
  }

  get current(): RequestId | undefined {
    return this.#requests?.calling ?? this.#storage.getStore();
  }

  watch(requests: TracedRequests, views: ViewFeed): void {
    this.#requests = requests;
    this.#checkLastCrash();
    views.subscribe((_, deaths) => {
      if (deaths.length > 0) this.#checkLastCrash();
    });
  }

  #checkLastCrash(): void {
    // The file is missing if no worker has crashed.
    const crashedAtMs = attempt(() => statSync(lastCrashPath(this.#run)).mtimeMs, 0);
    const leftMs = Math.min(suspicionMs, crashedAtMs + suspicionMs - Date.now());
    if (leftMs <= 0) return;
    const exchanges = channel(exchangeChannel);
    exchanges.bindStore(this.#storage, (exchange) => {
      const { request } = exchange as { readonly request: IncomingMessage };
      return contextOf(request)?.request;
    });
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => {
      exchanges.unbindStore(this.#storage);
      this.#storage.disable();
    }, leftMs).unref();
  }
}

/**
 * Writes the crash report whenever the process exits by itself. It writes a file synchronously, because the event loop would not run again
 * to send a message. A kill from outside leaves no report, which is how the supervisor tells the two apart.
 * Returns the function that writes it, for an end without an `exit` event.
 */
export function writeCrashReportOnExit(
  run: WorkerIdentity,
  running: () => readonly RequestId[],
  isStopping: () => boolean,
  tracer: Pick<CrashTracer, 'current'>,
): (code: number, signal?: string | null) => void {
  // Reserves a file descriptor for the report, since the app may crash because it has none left.
  const spare = openSync(process.execPath, 'r');
  let error: string | null = null;
  // The app's own handler may exit later, and elsewhere.
  let lastThrower: RequestId | undefined;
  process.on('uncaughtExceptionMonitor', (cause: unknown) => {
    lastThrower = tracer.current;
    const name = cause instanceof LimpetError ? cause.code : cause instanceof Error ? cause.name : '';
    const text = cause instanceof Error ? `${name}: ${cause.message}` : String(cause);
    error = text.split('\n', 1)[0]?.slice(0, errorCharactersMax) ?? '';
  });
  let isFinal = false;
  const write = (code: number, signal: string | null = null): void => {
    if (isStopping() || isFinal) return;
    isFinal = signal !== null;
    const ids = running();
    const thrower = [tracer.current, lastThrower].find((id) => id !== undefined && ids.includes(id));
    const note: CrashReportFile = {
      running: ids,
      ...(thrower && { thrower }),
      code,
      ...(signal !== null && { signal }),
      ...(error === null ? {} : { error }),
    };
    try {
      closeSync(spare);
      writeFileSync(crashReportPath(run), JSON.stringify(note), { mode: 0o600 });
      writeFileSync(lastCrashPath(run), run.node, { mode: 0o600 });
    } catch {
      // If the folder is gone, so is the supervisor. The exit code still shows the crash.
    }
  };
  process.on('exit', write);
  return write;
}
