import type { Duplex } from 'node:stream';
import { lingerMs } from '../limits/limits.ts';

/**
 * Ends a connection behind its last answer, so that the client sees that answer: a connection that is closed with bytes
 * unread is reset (RFC 9112 §9.6). What the client still sends is thrown away, for so long; then the connection goes, also
 * if the client has not closed its half.
 */
export function lingeringClose(socket: Duplex, last?: Buffer): void {
  socket.on('error', () => {});
  const timer = setTimeout(() => socket.destroy(), lingerMs).unref();
  socket.once('close', () => clearTimeout(timer));
  socket.end(last);
  socket.resume();
}
