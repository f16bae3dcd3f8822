import { Server } from 'node:net';

/** In an event loop turn this short, a connection is unlikely to arrive between the last poll and the close. */
const shortTurnMs = 0.1;
/** Under constant load the ports close after this time anyway, which resets some connections. */
const timeoutMs = 250;

/**
 * Closes listening sockets, then calls `done`. Closing the last descriptor resets the connections in the backlog, and Node accepts one
 * connection per turn: so it waits for a short turn without a new connection.
 */
export function closePorts(servers: readonly Server[], done: () => void): void {
  const latestMs = performance.now() + timeoutMs;
  let turnBeganMs = Number.NEGATIVE_INFINITY;
  let hasArrival = false;
  const arrived = (): void => {
    hasArrival = true;
  };
  for (const server of servers) server.on('connection', arrived);
  // Warms up the code, because a connection that arrives during the real close is reset.
  close(new Server());
  const look = (): void => {
    const nowMs = performance.now();
    const isQuiet = !hasArrival && nowMs - turnBeganMs <= shortTurnMs;
    if (!isQuiet && nowMs < latestMs) {
      hasArrival = false;
      turnBeganMs = nowMs;
      setImmediate(look);
      return;
    }
    for (const server of servers) {
      close(server);
      server.off('connection', arrived);
    }
    done();
  };
  // The first check never closes: the sockets may have been polled before this call.
  setImmediate(look);
}

/** Not the http server's own close(): it cuts idle connections at once, and a request may be on its way on each. */
const close = (server: Server): Server => Server.prototype.close.call(server);
