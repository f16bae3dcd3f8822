import type { Duplex } from 'node:stream';
import { lingerMs } from '../limits/limits.ts';

/**
 * Closing a socket with unread bytes resets it, and the client may lose the last response (RFC 9112 §9.6). So this half-closes, discards
 * further input for `lingerMs` at most, and then destroys the socket.
 */
export function lingeringClose(socket: Duplex, last?: Buffer): void {
  socket.on('error', () => {});
  const timer = setTimeout(() => socket.destroy(), lingerMs).unref();
  socket.once('close', () => clearTimeout(timer));
  socket.end(last);
  socket.resume();
}
