import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

/** A server as it is seen from far away. */
export interface SlowLink {
  readonly port: number;
  /** Ends its connections; new ones can be made. */
  cut(): void;
  /** Nothing more comes through its connections, either way, and neither end is told; new ones can be made. */
  lose(): void;
  /** New connections go to this port, as after a change of a DNS name; open ones stay. */
  redirect(port: number): void;
  stop(): void;
}

/** Passes everything on to `port` at once, and what comes back `delayMs` later, in its order. */
export async function startSlowLink(port: number, delayMs: number): Promise<SlowLink> {
  let target = port;
  const sockets = new Set<Socket>();
  const lost = new WeakSet<Socket>();
  const keep = (socket: Socket): Socket => {
    sockets.add(socket.setNoDelay(true).on('error', () => {}));
    return socket;
  };
  const server = createServer((near) => {
    const far = connect(target, '127.0.0.1');
    keep(near).pipe(keep(far));
    far.on('data', (piece) => setTimeout(() => lost.has(near) || near.write(piece), delayMs));
    far.once('close', () => near.destroy());
    near.once('close', () => far.destroy());
  });
  const cut = (): void => {
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    port: (server.address() as AddressInfo).port,
    cut,
    redirect(next) {
      target = next;
    },
    lose() {
      for (const socket of sockets) {
        lost.add(socket);
        socket.unpipe();
      }
    },
    stop() {
      server.close();
      cut();
    },
  };
}
