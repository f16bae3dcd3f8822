import type { Server, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { ClientLimits } from '@limpet/core';
import { SocketMark } from '../connection/socket-mark.ts';
import { addressOf } from '../http/addresses.ts';
import { refuseBytes } from '../http1/refusal.ts';
import type { ConnectionCounter } from '../limits/connection-counter.ts';
import { refusedMax } from '../limits/limits.ts';

/** Read again for each connection. */
export interface ConnectionLimitSettings {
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
 * called for each admitted connection, `noteRefusal` with the limit that a refused one exceeds.
 */
export function limitConnections(
  server: Server,
  connections: ConnectionCounter,
  settings: () => ConnectionLimitSettings | null,
  enter: (socket: Socket) => void,
  noteRefusal: (limit: 'connections' | 'addressConnections') => void = () => {},
): void {
  const [serve] = server.listeners('connection');
  server.removeAllListeners('connection');
  const inside = new SocketMark();
  let refused = 0;
  const refuse = (socket: Socket, kind: 'address-busy' | 'full'): void => {
    socket.on('error', () => {});
    noteRefusal(kind === 'full' ? 'connections' : 'addressConnections');
    // No error page can be sent before a TLS handshake, and during a flood pages cost too much.
    if (server instanceof TlsServer || refused >= refusedMax) {
      socket.destroy();
      return;
    }
    refused += 1;
    socket.once('close', () => {
      refused -= 1;
    });
    refuseBytes(socket, kind === 'full' ? 'LIMPET_CONNECTIONS_FULL' : 'LIMPET_ADDRESS_BUSY', { retryAfter: 1 });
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
      socket.on('close', () => connections.leave(admission.key));
      enter(socket);
    }
    serve?.call(server, socket);
  });
}
