import type { Server, Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { plainAddress, setClientAddress } from '../http/addresses.ts';
import { type ProxyHeader, parseProxyHeader } from '../http/proxy-protocol.ts';
import { proxyFaultLogMs, proxyHeaderMs } from '../limits/limits.ts';
import type { Semaphore } from '../limits/semaphore.ts';
import type { BalancerContext } from '../proxy/context.ts';

type SocketHandler = (socket: Socket) => void;

/**
 * Reads the PROXY header before the server sees a new connection, also before a TLS handshake. Trusted proxies must send one and other
 * peers cannot: it is never auto-detected. `waiting` limits the connections whose header is pending.
 */
export function acceptProxyProtocol(
  server: Server,
  { cluster, log }: Pick<BalancerContext, 'cluster' | 'log'>,
  waiting: Semaphore,
): void {
  const listeners = server.listeners('connection') as SocketHandler[];
  server.removeAllListeners('connection');
  const admit: SocketHandler = (socket) => {
    for (const listener of listeners) listener.call(server, socket);
  };
  const faults = new ProxyErrorLog(log);
  const handshakes = server instanceof TlsServer ? new TlsAddressMap(server) : null;
  server.on('connection', (socket: Socket) => {
    const { settings } = cluster;
    const address = plainAddress(socket.remoteAddress);
    // A socket that has been read from is being emitted again after an ignored upgrade.
    const owes = settings?.proxyProtocol === true && settings.trust(address) && socket.bytesRead === 0;
    if (!owes) return admit(socket);
    const leave = waiting.take();
    if (leave === null) {
      faults.note(address, 'too many connections wait for their PROXY header');
      socket.destroy();
      return;
    }
    readHeader(socket, (header) => {
      leave();
      if (header.kind === 'fault') {
        socket.destroy();
        if (header.why !== null) faults.note(address, header.why);
        return;
      }
      setClientAddress(socket, header.address, header.bytes);
      if (header.address !== null) handshakes?.begin(socket, header.address);
      admit(socket);
    });
  });
}

/** `why` is null if no byte arrived, as in a proxy's TCP health check. */
type ProxyHeaderResult =
  | (ProxyHeader & { readonly kind: 'header' })
  | { readonly kind: 'fault'; readonly why: string | null };

/** Takes the header off a connection's bytes and leaves the rest in it. */
function readHeader(socket: Socket, done: (read: ProxyHeaderResult) => void): void {
  let bytes: Buffer = Buffer.alloc(0);
  let isDone = false;
  const finish = (read: ProxyHeaderResult): void => {
    if (isDone) return;
    isDone = true;
    clearTimeout(timer);
    // Not 'data': that would leave the socket in a state in which the next reader is not woken for what is put back.
    socket.off('readable', onReadable).off('end', onEnd).off('close', onEnd);
    // The next reader handles later errors. A rejected connection keeps this listener, so that its errors are not uncaught.
    if (read.kind === 'header') socket.off('error', onEnd);
    done(read);
  };
  const onReadable = (): void => {
    const chunk = socket.read() as Buffer | null;
    if (chunk === null) return;
    bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk]);
    const header = parseProxyHeader(bytes);
    switch (header.kind) {
      case 'more':
        return;
      case 'bad':
        finish({ kind: 'fault', why: header.why });
        return;
      case 'header':
        if (bytes.length > header.bytes) socket.unshift(bytes.subarray(header.bytes));
        finish(header);
    }
  };
  const onEnd = (): void => finish({ kind: 'fault', why: bytes.length === 0 ? null : 'half a PROXY header' });
  const timer = setTimeout(() => finish({ kind: 'fault', why: 'no PROXY header in time' }), proxyHeaderMs).unref();
  socket.on('readable', onReadable).on('end', onEnd).on('close', onEnd).on('error', onEnd);
}

/**
 * Carries the client's address across the TLS handshake. A TLS socket does not expose its TCP socket, but the two have the same local and
 * remote address and port, which are unique.
 */
class TlsAddressMap {
  readonly #addresses = new Map<string, string>();

  constructor(server: TlsServer) {
    server.prependListener('secureConnection', (secure: TLSSocket) => {
      const address = this.#addresses.get(endsOf(secure));
      if (address !== undefined) setClientAddress(secure, address, 0);
    });
  }

  begin(socket: Socket, address: string): void {
    const ends = endsOf(socket);
    this.#addresses.set(ends, address);
    socket.once('close', () => this.#addresses.delete(ends));
  }
}

const endsOf = ({ remoteAddress, remotePort, localAddress, localPort }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;

/** Logs invalid PROXY headers with a rate limit: a misconfigured proxy causes one for every connection. */
class ProxyErrorLog {
  readonly #log: BalancerContext['log'];
  #reportedAt = Number.NEGATIVE_INFINITY;
  #suppressed = 0;

  constructor(log: BalancerContext['log']) {
    this.#log = log;
  }

  note(peer: string, why: string): void {
    const nowMs = performance.now();
    if (nowMs - this.#reportedAt < proxyFaultLogMs) {
      this.#suppressed += 1;
      return;
    }
    this.#log.warn({ peer, why, untold: this.#suppressed }, 'a connection without a valid PROXY header was closed');
    this.#reportedAt = nowMs;
    this.#suppressed = 0;
  }
}
