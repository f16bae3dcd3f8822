import { Socket } from 'node:net';

type DataListener = (chunk: Buffer) => void;

const { push } = Socket.prototype;

/**
 * Like `socket.on('data', listener)` for a socket's only reader. While the socket flows and has nothing buffered, chunks skip the stream,
 * which would schedule a tick for each. Node offers its `onread` option only for outgoing connections.
 */
export function readDirectly(socket: Socket, listener: DataListener): void {
  socket.on('data', listener);
  socket.push = (chunk: Buffer | null) => {
    if (chunk === null || socket.readableFlowing !== true || socket.readableLength > 0) return push.call(socket, chunk);
    listener(chunk);
    return true;
  };
}

export function stopReadingDirectly(socket: Socket, listener: DataListener): void {
  socket.off('data', listener);
  socket.push = push;
}
