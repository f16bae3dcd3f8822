import type { NetConnectOpts, Socket } from 'node:net';
import type { SecureContext } from 'node:tls';
import { platform } from '@limpet/system';
import { hasUnreadReset } from '../connection/bytes.ts';
import type { ResponseHead } from '../http/response-head.ts';
import { externalKeepAliveMs, singleReadBytesMax } from '../limits/limits.ts';

/** Where the connections to a worker, or to one address of an external upstream, go. */
export interface Endpoint {
  readonly origin: URL;
  /** If set, connections go there and not to the origin's host. */
  readonly socketPath: string | null;
  /** For a worker, which listens on several sockets: the one for the next connection. */
  readonly nextSocketPath?: () => string;
  /** Options of `tls.connect`; null for plain HTTP. `servername` is empty if the host is an address. */
  readonly tls: (TlsVerification & { readonly servername: string }) | null;
  readonly connectMs: number;
  /** How long a connection may be idle, unless an external upstream announces its own limit. */
  readonly idleMs: number;
  /** The most that an external upstream may announce. The default is `announcedIdleMsMax`. */
  readonly idleMsMax?: number;
  /** It closes idle connections by itself, and its responses do not name their request. */
  readonly isExternal: boolean;
}

/** How the certificate of an upstream is verified: options of `tls.connect`. */
export interface TlsVerification {
  readonly rejectUnauthorized: boolean;
  /** Made once: to read all authorities again takes longer than the rest of a handshake. */
  readonly secureContext: SecureContext;
}

/** The host without the brackets of an IPv6 address in a URL, and the port also where it is the default. */
export const hostAndPortOf = ({ hostname, port, protocol }: URL): { readonly host: string; readonly port: number } => ({
  host: hostname.replace(/^\[(.*)\]$/, '$1'),
  port: Number(port || (protocol === 'https:' ? 443 : 80)),
});

/** Call once for each new connection. Null: it goes to the origin's host. */
export const takeSocketPath = (endpoint: Endpoint): string | null => endpoint.nextSocketPath?.() ?? endpoint.socketPath;

export function connectOptionsOf(endpoint: Endpoint): NetConnectOpts {
  const path = takeSocketPath(endpoint);
  return path === null
    ? { ...hostAndPortOf(endpoint.origin), noDelay: true, keepAlive: true, keepAliveInitialDelay: externalKeepAliveMs }
    : { path };
}

/** Whether a reset of the connection will prove that the worker has read no byte of a request. `lastBytes`: the request before it. */
export const canProveUnread = ({ isExternal }: Endpoint, bytes: number, lastBytes: number): boolean =>
  platform.resetsUnreadSockets && !isExternal && Math.max(bytes, lastBytes) <= singleReadBytesMax;

/**
 * Whether a reset has cut off a body that ends with its connection. Call at that end. A server that refuses a request without reading all
 * of it resets, too, after its whole error page; and a Unix socket loses no byte by a reset.
 */
export const isCutByReset = (
  { status }: ResponseHead,
  socket: Socket,
  { socketPath }: Endpoint,
  hasFailedWrite: boolean,
): boolean =>
  status < 400 && socketPath === null && (hasFailedWrite || !socket.readableEnded || hasUnreadReset(socket));
