import type { TLSSocket, Server as TlsServer } from 'node:tls';

/**
 * Closes a connection on which TLS has failed. Node itself does not if the error occurs while an upgrade is refused, so a client could
 * leave any number of connections open. The event is Node's own, and undocumented; `hostile.long.test.ts` leaves connections behind without
 * it.
 */
export function closeOnTlsError(server: TlsServer): void {
  // Avoids duplicate listeners: a connection is emitted again after each ignored upgrade.
  server.on('secureConnection', (secure: TLSSocket) => secure.off('_tlsError', close).on('_tlsError', close));
}

function close(this: TLSSocket): void {
  setImmediate(() => this.destroy());
}
