import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { afterInput } from '@limpet/transport';
import { idleSlackMs, lingerMs } from '../limits/limits.ts';

/** The socket under a TLS socket, which Node does not document, or else the socket itself. */
export const tcpSocketOf = (socket: Socket): Socket => (socket as { _parent?: Socket | null })._parent ?? socket;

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

/**
 * Ends a connection with a reset. A client can tell that from the end of a body that has no other framing, and the kernel frees its send
 * buffer at once, where after a close it would keep trying to send it.
 */
export function resetConnection(socket: Socket): void {
  // Node resets only a TCP socket.
  const tcp = tcpSocketOf(socket);
  if (!socket.destroyed && !tcp.destroyed && tcp.localPort !== undefined) tcp.resetAndDestroy();
  socket.destroy();
}

/** A client that still listens ends its half right behind its request. One that does so later than this has most likely left. */
export const promptMs = 250;

const halfCloses = new WeakMap<object, 'prompt' | 'late'>();

/** When the client ended its half of the connection, if it did so during a request. */
export const halfCloseOf = (connection: object | undefined): 'prompt' | 'late' | undefined =>
  connection && halfCloses.get(connection);

/**
 * Handles a client that half-closes during its response. Some still listen (`nc`), most have left, and TCP does not show which. So the
 * connection stays open only while data is written to it often enough; a write to a client that has left fails. `receivedMs`: when its
 * request was complete. `status`: 0 until the response begins.
 */
export function serveHalfClosed(socket: Socket, receivedMs: number, status: number): void {
  const isPrompt = status === 0 && performance.now() - receivedMs <= promptMs;
  halfCloses.set(socket, isPrompt ? 'prompt' : 'late');
  closeWhenQuiet(socket, isPrompt ? lingerMs : promptMs);
}

/** Closes a half-closed connection once nothing has been written to it for `quietMs`. */
export function closeWhenQuiet(socket: Socket, quietMs = lingerMs): void {
  const { bytesWritten } = socket;
  setTimeout(() => {
    if (socket.destroyed) return;
    if (socket.bytesWritten !== bytesWritten) closeWhenQuiet(socket, quietMs);
    else if (socket.writableLength > 0 && quietMs < lingerMs) closeWhenQuiet(socket);
    else socket.destroy();
  }, quietMs).unref();
}

/** The real timeout is a little longer than the one announced in `Keep-Alive: timeout`. Newer versions of Node add another second. */
export function setKeepAliveTimeout(server: Pick<HttpServer, 'keepAliveTimeout'>, keepAliveMs: number): void {
  server.keepAliveTimeout = keepAliveMs + idleSlackMs;
}

/** Closes a timed-out connection only if no bytes have arrived: the timer can fire while a request waits unread in the socket. */
export function closeIfStillIdle(socket: Socket): void {
  const { bytesRead } = socket;
  afterInput(() => {
    if (socket.bytesRead === bytesRead) socket.destroy();
  });
}
