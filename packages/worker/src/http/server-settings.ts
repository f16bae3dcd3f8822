import { Server } from 'node:http';
import type { Socket } from 'node:net';
import { type ServerSettings, serverSettingNames } from '@limpet/core';

/** Fastify sets these on every server, so they are not what the app has chosen. */
const fastifyDefaults: ServerSettings = { keepAliveTimeout: 72_000, requestTimeout: 0, maxRequestsPerSocket: 0 };

const chosenOf = new WeakMap<Server, ServerSettings>();
const keepAliveTimeouts = new WeakMap<Server, number>();

/** The `keepAliveTimeout` that this connection's server would have under Node alone. */
export function keepAliveTimeoutOf(socket: Socket): number {
  const { server } = socket as Socket & { readonly server: Server };
  return keepAliveTimeouts.get(server) ?? server.keepAliveTimeout;
}

/**
 * Keeps the settings that concern the connections of clients from the server, and passes those that the app has chosen to `onChange`, now
 * and whenever it sets one. The balancer has the clients' connections, so it applies them.
 *
 * The server itself reads 0. Only the balancer closes its idle connections, because a close by the worker would race with the next request.
 * 0 also keeps the `Keep-Alive` hint out of responses. A limit on headers would drop the internal ones first, because they come last.
 * `timeout` stays the app's, and `SharedSocket` applies it while a request runs.
 */
export function divertSettings(server: Server, onChange: (chosen: ServerSettings) => void): void {
  const chosen = chosenOf.get(server) ?? {};
  const defaults = new Server();
  for (const name of chosenOf.has(server) ? [] : serverSettingNames) {
    const record = (value: unknown): void => {
      const number = typeof value === 'string' || typeof value === 'number' ? Number(value) : Number.NaN;
      if (name === 'keepAliveTimeout') keepAliveTimeouts.set(server, number);
      if (number >= 0 && number !== defaults[name] && number !== fastifyDefaults[name]) chosen[name] = number;
      else delete chosen[name];
    };
    record(server[name]);
    let shown: unknown = 0;
    // Not read-only: frameworks set these after `listen`, and in strict code that would throw.
    Object.defineProperty(server, name, {
      configurable: true,
      enumerable: true,
      get: () => shown,
      set(value: unknown) {
        record(value);
        onChange(chosen);
        // Apps go on with `server.headersTimeout = server.keepAliveTimeout + 1000`. Node reads the value only in later ticks.
        shown = value;
        process.nextTick(() => {
          shown = 0;
        });
      },
    });
  }
  chosenOf.set(server, chosen);
  onChange(chosen);
}
