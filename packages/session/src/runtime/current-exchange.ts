import { AsyncLocalStorage } from 'node:async_hooks';
import { channel, subscribe } from 'node:diagnostics_channel';
import type { IncomingMessage, ServerResponse } from 'node:http';

/** A request and where its answer goes; null for an upgrade. */
export interface CurrentExchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse | null;
}

/**
 * A worker runs each request of the app inside this channel's stores. It may start a request in the turn of another one
 * (after waiting for a view or a session), where what Node's own channel has told would name the wrong one.
 */
export const exchangeChannel = 'limpet.exchange';

let storage: AsyncLocalStorage<CurrentExchange> | null = null;

/**
 * From now on `currentExchange` knows which request a piece of code runs for. Only for what is given no request: following
 * them costs every promise of the process a little.
 */
export function followExchanges(): void {
  if (storage !== null) return;
  const followed = new AsyncLocalStorage<CurrentExchange>();
  storage = followed;
  channel(exchangeChannel).bindStore(followed, (exchange) => exchange as CurrentExchange);
  // Without a worker around the app, and for ports of its own.
  subscribe('http.server.request.start', (started) => {
    const { request, response } = started as CurrentExchange;
    followed.enterWith({ request, response });
  });
}

/** The request that the calling code runs for; null outside of any, and for those that began before `followExchanges`. */
export const currentExchange = (): CurrentExchange | null => storage?.getStore() ?? null;
