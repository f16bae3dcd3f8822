import type { Socket } from 'node:net';
import { lingerMs } from '../limits/limits.ts';

/**
 * Handles a client that half-closes during its response. Some still listen (`nc`), most have left, and TCP does not show which. So the
 * connection stays open only while data is written to it at least every 2 s.
 */
export function serveHalfClosed(socket: Socket): void {
  const { bytesWritten } = socket;
  setTimeout(() => {
    if (socket.destroyed) return;
    if (socket.bytesWritten === bytesWritten) socket.destroy();
    else serveHalfClosed(socket);
  }, lingerMs).unref();
}
