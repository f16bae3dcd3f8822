import type { Server, Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { ClientLimits } from '@limpet/core';
import { addressOf } from '../http/addresses.ts';
import { refuseBytes } from '../http1/refusal.ts';
import type { ConnectionCounter } from '../limits/connection-counter.ts';
import { refusedMax } from '../limits/limits.ts';

/** What is asked at the door; read for each connection anew. */
export interface ConnectionLimitSettings {
  readonly clientLimits: Pick<ClientLimits, 'connections' | 'addressConnections'>;
  /** Whether many clients share this address. */
  readonly isShared: (address: string) => boolean;
}

/**
 * Closes the connection of a client that has no address: it had reset it before anybody looked. What it has sent can still be
 * read, and would be a request from nowhere, which apps take for one of their own machine.
 */
export function closeUnidentified(socket: Socket): void {
  socket.on('error', () => {});
  socket.destroy();
}

/**
 * Puts the bounds of connections in front of a server: what is above them costs no parser and no handshake. `connections`
 * is the count of all doors that share these bounds. `enter` is called with each connection that is let in, `noteRefusal` with the limit that another is above.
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
  const inside = new WeakSet<Socket>();
  let refused = 0;
  const refuse = (socket: Socket, kind: 'address-busy' | 'full'): void => {
    socket.on('error', () => {});
    noteRefusal(kind === 'full' ? 'connections' : 'addressConnections');
    // Nobody can be told before a handshake, and a flood is not worth a page each.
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
    // A socket that was in already comes again when an upgrade is not spoken.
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
