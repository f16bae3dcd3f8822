import type { Socket } from 'node:net';
import { tunnelHalfClosedMs, tunnelKeepAliveMs } from '../limits/limits.ts';

/**
 * Ties the lifetimes of a tunnel's two sockets together. A half-close is passed on; a full close closes the other socket after its data is
 * flushed. `closed` is called when both are closed. Only a half-closed tunnel has an idle timeout, because silence may be normal for the
 * app. TCP keep-alive detects lost clients.
 */
export function keepTunnel(client: Socket, worker: Socket, closed: () => void): void {
  client.setKeepAlive(true, tunnelKeepAliveMs);
  let isBounded = false;
  const bound = (): void => {
    if (isBounded) return;
    isBounded = true;
    for (const socket of [client, worker]) socket.setTimeout(tunnelHalfClosedMs, () => socket.destroy());
  };
  let open = 2;
  const join = (one: Socket, other: Socket): void => {
    one.allowHalfOpen = true;
    one.once('end', bound);
    one.once('close', () => {
      bound();
      other.destroySoon();
      open -= 1;
      if (open === 0) closed();
    });
  };
  join(client, worker);
  join(worker, client);
}
