// The same users as Socket.IO clients. Each has its own connection and reconnects automatically.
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
