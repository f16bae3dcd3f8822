import type { Server as HttpServer } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { afterInput } from '@limpet/system';
import { idleSlackMs, lingerMs } from '../limits/limits.ts';
import { runGuarded } from './exceptions.ts';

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

/** Whether the client has ended its half of the connection, or has reset it. */
export const isEndedByClient = (socket: Socket): boolean => socket.readableEnded || socket.errored !== null;

/** A client that still listens ends its half right behind its request. One that does so later than this has most likely left. */
const promptMs = 250;

const hungUp = new WeakSet<object>();

/** Emitted once on the TCP socket of such a client. */
export const hungUpEvent = 'limpet.hungUp';

/** Whether the client has ended its half of the connection and counts as gone. A response that still comes is sent to it. */
export const hasHungUp = (connection: object | undefined): boolean =>
  connection !== undefined && hungUp.has(connection);

/** The response that a half-closed connection waits for. `status` is 0 until it begins. */
interface AwaitedResponse {
  readonly status: number;
  readonly listener: { clientLeft(): void } | null;
}

/**
 * Handles a client that half-closes during its response. Some still listen (`nc`), most have left, and TCP does not show which. So the app
 * is told only after a silence, and the connection stays open only while data is written to it often enough; a write to a client that has
 * left fails. `receivedMs`: when its request was complete. `running` gives the present response, because requests may be pipelined.
 */
export function serveHalfClosed(socket: Socket, receivedMs: number, running: () => AwaitedResponse): void {
  const isPrompt = running().status === 0 && performance.now() - receivedMs <= promptMs;
  const onQuiet = (): void => {
    const { status, listener } = running();
    if (status !== 0) return void socket.destroy();
    whenQuiet(socket, lingerMs, onQuiet);
    if (hungUp.has(socket)) return;
    hungUp.add(socket);
    tcpSocketOf(socket).emit(hungUpEvent);
    runGuarded(socket, () => listener?.clientLeft());
  };
  whenQuiet(socket, isPrompt ? lingerMs : promptMs, onQuiet);
}

/** Closes a half-closed connection once nothing has been written to it for `lingerMs`. */
export const closeWhenQuiet = (socket: Socket): void => whenQuiet(socket, lingerMs, () => socket.destroy());

function whenQuiet(socket: Socket, quietMs: number, act: () => void): void {
  const { bytesWritten } = socket;
  setTimeout(() => {
    if (socket.destroyed) return;
    if (socket.bytesWritten !== bytesWritten) whenQuiet(socket, quietMs, act);
    else if (socket.writableLength > 0 && quietMs < lingerMs) whenQuiet(socket, lingerMs, act);
    else act();
  }, quietMs).unref();
}

/** The real timeout is a little longer than the one announced in `Keep-Alive: timeout`. Node adds another second. */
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
