// The same users as clients of Socket.IO, each with a connection of his own, which its client makes anew by itself.
import { io } from 'socket.io-client';

/** As its guide has it. */
const answerMs = 5_000;

export function visitSockets(url) {
  const sockets = [];
  return {
    newClient() {
      const socket = io(url, { withCredentials: true, forceNew: true });
      sockets.push(socket);
      return (isWrite) =>
        socket
          .timeout(answerMs)
          .emitWithAck('count', isWrite)
          .catch(() => null);
    },
    close() {
      for (const socket of sockets) socket.close();
    },
  };
}
