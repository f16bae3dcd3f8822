import { Socket } from 'node:net';
import { clientKeepAlive } from '../limits/limits.ts';

/** The sockets of HTTP/2 sessions, on whose own `socket` Node refuses `setKeepAlive`. */
const sessionSockets = new WeakMap<object, Socket>();
/** How many event streams or tunnels a socket carries. */
const probed = new WeakMap<Socket, number>();

export const rememberSessionSocket = (session: object, socket: Socket): void =>
  void sessionSockets.set(session, socket);

/**
 * Has TCP keep-alive probe the client of an event stream or a tunnel, and returns the function that ends this. Other requests end by
 * themselves, so probes could only make them fail. `connection`: a socket, or a session of HTTP/2.
 */
export function probeClient(connection: object | undefined): () => void {
  const socket = connection instanceof Socket ? connection : connection && sessionSockets.get(connection);
  if (socket === undefined) return () => {};
  const { initialDelay, interval, count: probes } = clientKeepAlive;
  const add = (change: number): void => {
    const count = (probed.get(socket) ?? 0) + change;
    probed.set(socket, count);
    if (!socket.destroyed) socket.setKeepAlive(count > 0, initialDelay, interval, probes);
  };
  add(1);
  return () => add(-1);
}
