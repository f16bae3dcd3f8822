import type { EventEmitter } from 'node:events';
import type { Dispatcher, Pool } from 'undici';
import { HeaderLines } from '../http/header-lines.ts';
import { clientIdleMs, idleSlackMs } from '../limits/limits.ts';
import type { RequestDispatcher } from './dispatch.ts';

/**
 * NTLM and Negotiate sign in a connection and not a request (RFC 4559 §6): all later requests on it are served as that user's.
 * So a client that signs in this way gets connections of its own to the node or upstream, until it closes its own one.
 */

/** A node, or an address of an upstream. */
export interface AuthTarget {
  /** Connections that serve one client only. */
  openOwn(): DedicatedConnections;
}

export interface DedicatedConnections extends RequestDispatcher {
  /** What runs there finishes. */
  close(): void;
}

/** As long as the client's own may be idle: with the connection its user would be signed out. */
export const dedicatedPoolOptions = { keepAliveTimeout: clientIdleMs + idleSlackMs } as const;

/** A pool of undici that one client has for itself. */
export const dedicatedPool = (pool: Pool): DedicatedConnections => ({
  dispatch: (request, handler) => pool.dispatch({ ...request, reset: false } as Dispatcher.DispatchOptions, handler),
  close: () => void pool.close().catch(() => {}),
});

const scheme = /(?:^|,)[ \t]*(?:ntlm|negotiate)(?=[ \t,]|$)/i;

const namesScheme = (lines: HeaderLines, name: string): boolean =>
  lines.has(name) && lines.all(name).some((value) => scheme.test(value));

/** Whether an answer with these lines asks its client to sign in its connection. */
export function isConnectionAuthChallenge(status: number, list: readonly string[]): boolean {
  if (status !== 401 && status !== 407) return false;
  const lines = HeaderLines.ofList(list);
  return namesScheme(lines, 'www-authenticate') || namesScheme(lines, 'proxy-authenticate');
}

/** What the last client to sign in on a connection has for itself. Behind a proxy a connection carries requests of several clients. */
interface DedicatedState {
  /** As nodes are told: with the address that the proxy names. */
  readonly client: string;
  readonly byPlace: Map<AuthTarget, DedicatedConnections>;
}

/** By the connection that requests come on. */
const owned = new WeakMap<object, DedicatedState>();

function closeOwned(connection: EventEmitter): void {
  for (const connections of owned.get(connection)?.byPlace.values() ?? []) connections.close();
}

/** The connections that this client has for itself there, opened if the request signs it in; null: it shares those of all. */
export function dedicatedConnections(
  connection: EventEmitter | undefined,
  client: string,
  place: AuthTarget,
  lines: HeaderLines,
): RequestDispatcher | null {
  if (connection === undefined) return null;
  const last = owned.get(connection);
  const own = last?.client === client ? last : null;
  const known = own?.byPlace.get(place);
  if (known !== undefined || !namesScheme(lines, 'authorization')) return known ?? null;
  const opened = place.openOwn();
  if (last === undefined) connection.once('close', () => closeOwned(connection));
  if (own === null) {
    closeOwned(connection);
    owned.set(connection, { client, byPlace: new Map([[place, opened]]) });
  } else own.byPlace.set(place, opened);
  return opened;
}

/** The places where the client has signed in a connection, or is about to: its next request belongs there, too. Null: none. */
export function authenticatedTargets(
  connection: EventEmitter | undefined,
  client: string,
): Pick<ReadonlySet<object>, 'has'> | null {
  const last = connection && owned.get(connection);
  return last !== undefined && last.client === client ? last.byPlace : null;
}
