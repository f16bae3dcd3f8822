import type { Socket } from 'node:net';
import { lingerMs } from '../limits/limits.ts';

/**
 * A client has ended its half while it is being answered. Some send all they have to say and listen on (`nc`); most have
 * gone, and the network says the same of both. So it is served as long as there is something for it at least every 2 s:
 * an event stream that is silent, or a page that takes longer, runs for nobody.
 */
export function serveHalfClosed(socket: Socket): void {
  const { bytesWritten } = socket;
  setTimeout(() => {
    if (socket.destroyed) return;
    if (socket.bytesWritten === bytesWritten) socket.destroy();
    else serveHalfClosed(socket);
  }, lingerMs).unref();
}
