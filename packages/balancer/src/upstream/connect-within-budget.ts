import { subscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { isOutOfFiles } from '@limpet/transport';
import type { buildConnector } from 'undici';
import type { BudgetConsumer, ConnectionBudget } from '../limits/connection-budget.ts';
import { connectionWaitMs } from '../limits/limits.ts';

const noneFree = 'LIMPET_NONE_FREE';

/** Whether a request was not sent because this process had no connection for it: its node or upstream may be healthy. */
export const isLocalExhaustion = (why: string | undefined): boolean => why === noneFree || isOutOfFiles(why);

export const poolExhaustedError = (): Error =>
  Object.assign(new Error('no connection came free in time'), { code: noneFree });

/** A connection that undici has made, and keeps when it is idle: closed as soon as requests wait for one. */
class KeepAliveConnection implements BudgetConsumer {
  readonly #socket: Socket;
  readonly #budget: ConnectionBudget;
  #isIdle = false;

  constructor(socket: Socket, budget: ConnectionBudget) {
    this.#socket = socket;
    this.#budget = budget;
  }

  /** A request is about to be sent on it. */
  use(): void {
    this.#isIdle = false;
  }

  /** The response is whole. */
  rest(): void {
    this.#isIdle = true;
    // A turn later: undici is still reading, and may have the next request for it.
    if (this.#budget.isAwaited) setImmediate(() => this.#budget.isAwaited && this.closeIdle());
  }

  serve(): void {}

  closeIdle(): boolean {
    if (!this.#isIdle || this.#socket.destroyed) return false;
    this.#socket.destroy();
    return true;
  }
}

const bySocket = new WeakMap<object, KeepAliveConnection>();
const byRequest = new WeakMap<object, KeepAliveConnection>();

interface SendHeadersEvent {
  readonly request: { readonly reset: boolean | null };
  readonly socket: object;
}

subscribe('undici:client:sendHeaders', (message) => {
  const { request, socket } = message as SendHeadersEvent;
  const connection = bySocket.get(socket);
  connection?.use();
  // `reset: false` marks a dedicated connection. Closing it would sign its client out.
  if (connection !== undefined && request.reset !== false) byRequest.set(request, connection);
});

subscribe('undici:request:trailers', (message) => byRequest.get((message as SendHeadersEvent).request)?.rest());

/** Has undici make its connections within the budget, and wait while all are taken. */
export const connectWithinBudget =
  (budget: ConnectionBudget, connect: buildConnector.connector): buildConnector.connector =>
  (options, done) => {
    void budget.acquire(connectionWaitMs).then((leave) => {
      if (leave === null) return done(poolExhaustedError(), null);
      connect(options, (...result) => {
        const [error, socket] = result;
        if (error !== null || socket === null) leave();
        else {
          const connection = new KeepAliveConnection(socket, budget);
          bySocket.set(socket, connection);
          const forget = budget.join(connection);
          socket.once('close', () => {
            forget();
            leave();
          });
        }
        done(...result);
      });
    });
  };
