import type { TLSSocket, Server as TlsServer } from 'node:tls';

/**
 * Closes a connection on which TLS has failed. Node itself does not where the error meets an upgrade that is being refused:
 * nobody reads there any more, nobody is told, and a client could leave as many such connections open as it likes.
 * The event is Node's own, and undocumented; `hostile.long.test.ts` leaves connections behind without it.
 */
export function closeOnTlsError(server: TlsServer): void {
  // Once for each connection: it comes here again behind each upgrade that is not spoken.
  server.on('secureConnection', (secure: TLSSocket) => secure.off('_tlsError', close).on('_tlsError', close));
}

function close(this: TLSSocket): void {
  setImmediate(() => this.destroy());
}
