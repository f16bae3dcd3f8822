import type { Server, Socket } from 'node:net';

/**
 * Takes a server's listeners for new connections off it, and returns a function that calls them. Node does not promise to serve connections
 * through a listener. Without one, this throws, because a connection that is passed on would hang.
 */
export function takeListeners(server: Server, event: 'connection' | 'secureConnection'): (socket: Socket) => void {
  const listeners = server.listeners(event);
  if (listeners.length === 0)
    throw new Error(
      `a server of Node ${process.version} has no listener for '${event}', so requests would hang: use an earlier Node, or a later Limpet`,
    );
  server.removeAllListeners(event);
  return (socket) => {
    for (const listener of listeners) listener.call(server, socket);
  };
}
