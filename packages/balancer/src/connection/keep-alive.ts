import type { Server as HttpServer } from 'node:http';
import type { Server, Socket } from 'node:net';
import { idleSlackMs } from '../limits/limits.ts';

/**
 * How long idle connections are kept. In the answers clients are told a little less (`Keep-Alive: timeout`); newer Nodes
 * add a second of their own.
 */
export function setKeepAliveTimeout(server: Pick<HttpServer, 'keepAliveTimeout'>, keepAliveMs: number): void {
  server.keepAliveTimeout = keepAliveMs + idleSlackMs;
}

/**
 * Closes idle connections only when nothing has come. A timer can be due while a request waits in the socket: the loop
 * was busy, or both fell into one turn. The second of two turns comes right after a look at all sockets.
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
