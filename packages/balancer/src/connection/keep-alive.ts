import type { Server as HttpServer } from 'node:http';
import type { Server, Socket } from 'node:net';
import { idleSlackMs } from '../limits/limits.ts';

/** The real timeout is a little longer than the one announced in `Keep-Alive: timeout`. Newer versions of Node add another second. */
export function setKeepAliveTimeout(server: Pick<HttpServer, 'keepAliveTimeout'>, keepAliveMs: number): void {
  server.keepAliveTimeout = keepAliveMs + idleSlackMs;
}

/**
 * Closes a timed-out connection only if no bytes have arrived: the timer can fire while a request waits unread in the socket. Two
 * `setImmediate` calls ensure that the event loop has polled the sockets.
 */
export function closeOnlyIdle(server: Server): void {
  server.on('timeout', (socket: Socket) => {
    const { bytesRead } = socket;
    setImmediate(() => {
      setImmediate(() => {
        if (socket.bytesRead === bytesRead) socket.destroy();
      });
    });
  });
}
