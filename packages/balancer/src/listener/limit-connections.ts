import type { Server, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { ClientLimits } from '@limpet/config';
import { hungUpEvent } from '../connection/closing.ts';
import { takeListeners } from '../connection/take-listeners.ts';
import { addressOf, parseAddress } from '../http/addresses.ts';
import type { WithResponseHeaders } from '../http/configured-headers.ts';
import { refuseBytes } from '../http1/refusal.ts';
import { refusedMax } from '../limits/limits.ts';

type MarkedSocket = Socket & { [mark: symbol]: true | undefined };

/** Marks sockets with a property. A WeakSet of all connections is more work for the accept path and for the garbage collector. */
export class SocketMark {
  readonly #key = Symbol('limpet.mark');

  has(socket: Socket): boolean {
    return (socket as MarkedSocket)[this.#key] === true;
  }

  add(socket: Socket): void {
    (socket as MarkedSocket)[this.#key] = true;
  }
}

/** `key` is null for a shared address, which has no per-address limit. */
export type ConnectionAdmission =
  | { readonly kind: 'admitted'; readonly key: string | null }
  | { readonly kind: 'address-busy' }
  | { readonly kind: 'full' };

/** Counts client connections, in total and per address. */
export class ConnectionCounter {
  #total = 0;
  readonly #byKey = new Map<string, number>();

  get total(): number {
    return this.#total;
  }

  /** Counts a new connection if there is room for it. */
  admit(
    address: string,
    { connections, addressConnections }: Pick<ClientLimits, 'connections' | 'addressConnections'>,
    isShared: (address: string) => boolean,
  ): ConnectionAdmission {
    if (this.#total >= connections) return { kind: 'full' };
    const key = isShared(address) ? null : connectionLimitKey(address);
    if (key !== null) {
      const count = this.#byKey.get(key) ?? 0;
      if (count >= addressConnections) return { kind: 'address-busy' };
      this.#byKey.set(key, count + 1);
    }
    this.#total += 1;
    return { kind: 'admitted', key };
  }

  /** A connection that was admitted has closed. */
  leave(key: string | null): void {
    this.#total -= 1;
    this.leaveAddress(key);
  }

  /** The client of a connection has left. The connection counts only towards the total until `leave(null)`. */
  leaveAddress(key: string | null): void {
    if (key === null) return;
    const count = this.#byKey.get(key) ?? 0;
    if (count > 1) this.#byKey.set(key, count - 1);
    else this.#byKey.delete(key);
  }
}

/** IPv6 addresses are counted per /64, because a client usually controls that whole network. */
export function connectionLimitKey(address: string): string {
  // The first call of `isIP` for IPv6 takes about 10 ms, so IPv4 clients skip it.
  const parsed = address.includes(':') ? parseAddress(address) : null;
  return parsed === null ? address : `${parsed.toNormalizedString().split(':', 4).join(':')}::/64`;
}

/** Read again for each connection. */
export interface ConnectionLimitSettings extends WithResponseHeaders {
  readonly clientLimits: Pick<ClientLimits, 'connections' | 'addressConnections'>;
  /** Whether many clients share this address. */
  readonly isShared: (address: string) => boolean;
}

/**
 * Closes a connection that was reset before its address was read. Its request is still readable, and apps may treat a request without an
 * address as local.
 */
export function closeUnidentified(socket: Socket): void {
  socket.on('error', () => {});
  socket.destroy();
}

/**
 * Applies the connection limits before the server spends a parser or a handshake. Several servers may share `connections`. `enter` is
 * called for each admitted connection, `onRefusal` with the limit that a refused one exceeds.
 */
export function limitConnections(
  server: Server,
  connections: ConnectionCounter,
  settings: () => ConnectionLimitSettings | null,
  enter: (socket: Socket) => void,
  onRefusal: (limit: 'connections' | 'addressConnections') => void = () => {},
): void {
  const serve = takeListeners(server, 'connection');
  const inside = new SocketMark();
  let refused = 0;
  const refuse = (socket: Socket, kind: 'address-busy' | 'full'): void => {
    socket.on('error', () => {});
    onRefusal(kind === 'full' ? 'connections' : 'addressConnections');
    // No error page can be sent before a TLS handshake, and during a flood pages cost too much.
    if (server instanceof TlsServer || refused >= refusedMax) {
      socket.destroy();
      return;
    }
    refused += 1;
    socket.once('close', () => {
      refused -= 1;
    });
    refuseBytes(socket, kind === 'full' ? 'LIMPET_CONNECTIONS_FULL' : 'LIMPET_ADDRESS_BUSY', {
      retryAfter: 1,
      responseHeaders: settings()?.responseHeaders,
    });
  };
  server.on('connection', (socket: Socket) => {
    const { clientLimits, isShared } = settings() ?? {};
    // An admitted socket is emitted again after an ignored upgrade.
    if (clientLimits !== undefined && isShared !== undefined && !inside.has(socket)) {
      const address = addressOf(socket);
      if (address === '') return closeUnidentified(socket);
      const admission = connections.admit(address, clientLimits, isShared);
      if (admission.kind !== 'admitted') return refuse(socket, admission.kind);
      inside.add(socket);
      let { key } = admission;
      socket.on('close', () => connections.leave(key));
      if (key !== null)
        socket.on(hungUpEvent, () => {
          connections.leaveAddress(key);
          key = null;
        });
      enter(socket);
    }
    serve(socket);
  });
}
