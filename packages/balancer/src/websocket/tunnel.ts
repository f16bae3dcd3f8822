import type { Socket } from 'node:net';
import { tunnelHalfClosedMs, tunnelKeepAliveMs } from '../limits/limits.ts';

/**
 * Gives two connections, with bytes flowing both ways, one life. The end of one side is passed on, and the other may go on
 * speaking; what closes takes the other with it, behind everything that was received for it. `closed`: once both are.
 *
 * A tunnel may be silent as long as it likes: only its two ends know what silence means there. A client that the network
 * has lost is found by the kernel; and behind the end of one side the other is not waited for in silence.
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
