import type { Server } from 'node:http';

const recheckMs = 10;

/**
 * Node calls a connection idle once its response is ended, although most of it may be unsent. So `closeIdleConnections`, which `close` calls
 * too, would cut such responses. This makes it wait until `hasUnsent` is false, whoever calls it.
 */
export function spareUnsentResponses(server: Pick<Server, 'closeIdleConnections'>, hasUnsent: () => boolean): void {
  const closeNow: () => void = Object.getPrototypeOf(server).closeIdleConnections;
  let timer: NodeJS.Timeout | undefined;
  const closeWhenSent = (): void => {
    clearTimeout(timer);
    if (hasUnsent()) timer = setTimeout(closeWhenSent, recheckMs).unref();
    else closeNow.call(server);
  };
  server.closeIdleConnections = closeWhenSent;
}
