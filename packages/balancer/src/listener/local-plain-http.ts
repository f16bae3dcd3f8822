import type { Server, Socket } from 'node:net';
import { InputTimeout } from '@limpet/system';
import { takeListeners } from '../connection/take-listeners.ts';
import { addressOf, isLoopback } from '../http/addresses.ts';
import { handshakeMs } from '../limits/limits.ts';

/** The first byte of every TLS connection (RFC 8446 §5.1). No HTTP method begins with it. */
const handshakeRecord = 0x16;

/** Programs on this machine may speak plain HTTP to the TLS port, because apps call themselves at `http://localhost:$PORT`. */
export function acceptLocalPlainHttp(server: Server): void {
  const beginHandshake = takeListeners(server, 'connection');
  server.on('connection', (socket: Socket) => {
    if (!isLoopback(addressOf(socket))) return beginHandshake(socket);
    const destroy = (): void => void socket.destroy();
    const timer = new InputTimeout(destroy, handshakeMs).unref();
    socket.on('error', destroy).once('close', () => timer.clear());
    socket.once('readable', () => {
      const first: Buffer | null = socket.read();
      if (first === null) return destroy();
      timer.clear();
      socket.unshift(first);
      if (first[0] === handshakeRecord) beginHandshake(socket);
      // A TLS server reads HTTP from the sockets of this event. The socket flows only once Node has seen this listener go.
      else process.nextTick(() => server.emit('secureConnection', socket));
    });
  });
}
