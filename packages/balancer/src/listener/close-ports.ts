import { Server } from 'node:net';

/** A turn of the event loop this short leaves hardly anybody the time to come between the look at the queue and the close. */
const shortTurnMs = 0.1;
/** Where new connections never cease, some are refused in the end. */
const timeoutMs = 250;

/**
 * Closes listening sockets, then calls `done`. Closing the last descriptor resets what the kernel has queued and nobody has accepted, and
 * Node accepts one connection per turn: so it waits for a short turn in which nobody came.
 */
export function closePorts(servers: readonly Server[], done: () => void): void {
  const latestMs = performance.now() + timeoutMs;
  let turnBeganMs = Number.NEGATIVE_INFINITY;
  let hasArrival = false;
  const arrived = (): void => {
    hasArrival = true;
  };
  for (const server of servers) server.on('connection', arrived);
  // Compiled before it matters: whoever comes while the close is under way is reset.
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
  // The first one ends the turn that called: the sockets may have been looked at before.
  setImmediate(look);
}

/** Not the http server's own close(): it cuts idle connections at once, and a request may be on its way on each. */
const close = (server: Server): Server => Server.prototype.close.call(server);
