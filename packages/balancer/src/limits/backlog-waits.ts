/** How long each connection may have waited in the port's backlog, until its first request has taken that time. */
const waits = new WeakMap<object, number>();

export function setBacklogMs(connection: object, waitedMs: number): void {
  if (waitedMs > 0) waits.set(connection, waitedMs);
}

/** Returns 0 from the second call on, because only the first request of a connection has waited with it. */
export function takeBacklogMs(connection: object): number {
  const waitedMs = waits.get(connection);
  if (waitedMs === undefined) return 0;
  waits.delete(connection);
  return waitedMs;
}

/** Call when a TLS socket or an HTTP/2 session begins to stand for a connection. */
export const passBacklogMs = (from: object, to: object): void => setBacklogMs(to, takeBacklogMs(from));
