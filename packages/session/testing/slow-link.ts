import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

/** A TCP proxy that adds latency. */
export interface SlowLink {
  readonly port: number;
  /** Changes the delay of further replies. */
  delay(ms: number): void;
  /** Ends its connections; new ones can be made. */
  cut(): void;
  /** Silently drops all further data on the open connections. New connections work. */
  lose(): void;
  /** New connections go to this port, as after a change of a DNS name; open ones stay. */
  redirect(port: number): void;
  stop(): void;
}

/** Forwards requests to `port` at once, and delays replies by `delayMs`, in order. */
export async function startSlowLink(port: number, delayMs: number): Promise<SlowLink> {
  let target = port;
  let lateMs = delayMs;
  const sockets = new Set<Socket>();
  const lost = new WeakSet<Socket>();
  const keep = (socket: Socket): Socket => {
    sockets.add(socket.setNoDelay(true).on('error', () => {}));
    return socket;
  };
  const server = createServer((near) => {
    const far = connect(target, '127.0.0.1');
    keep(near).pipe(keep(far));
    let sent: Promise<unknown> = Promise.resolve();
    far.on('data', (piece) => {
      sent = Promise.all([sent, sleep(lateMs)]).then(() => lost.has(near) || near.write(piece));
    });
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
    delay(ms) {
      lateMs = ms;
    },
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
