import type { Server, Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { InputTimeout } from '@limpet/system';
import { type ProxiedClient, setProxiedClient } from '../connection/proxied-client.ts';
import { takeListeners } from '../connection/take-listeners.ts';
import { plainAddress } from '../http/addresses.ts';
import type { Semaphore } from '../limits/concurrency.ts';
import { proxyFaultLogMs, proxyHeaderMs } from '../limits/limits.ts';
import { throttle } from '../log/log.ts';
import type { BalancerContext } from '../proxy/route-request.ts';
import { type ProxyHeader, parseProxyHeader } from './proxy-header.ts';

/**
 * Reads the PROXY header before the server sees a new connection, also before a TLS handshake. Trusted proxies must send one and other
 * peers cannot: it is never auto-detected. `waiting` limits the connections whose header is pending.
 */
export function acceptProxyProtocol(
  server: Server,
  { cluster, log }: Pick<BalancerContext, 'cluster' | 'log'>,
  waiting: Semaphore,
): void {
  const admit = takeListeners(server, 'connection');
  // A misconfigured proxy causes a fault for every connection.
  const logFault = (peer: string, why: string): void => {
    const untold = throttle(log, 'PROXY header', { most: 1, everyMs: proxyFaultLogMs });
    if (untold !== null) log.warn({ peer, why, untold }, 'a connection without a valid PROXY header was closed');
  };
  const handshakes = server instanceof TlsServer ? new TlsAddressMap(server) : null;
  server.on('connection', (socket: Socket) => {
    const { settings } = cluster;
    const address = plainAddress(socket.remoteAddress);
    // A socket that has been read from is being emitted again after an ignored upgrade.
    const needsHeader = settings?.sendsProxyHeader(address) === true && socket.bytesRead === 0;
    if (!needsHeader) return admit(socket);
    const leave = waiting.tryAcquire();
    if (leave === null) {
      logFault(address, 'too many connections wait for their PROXY header');
      socket.destroy();
      return;
    }
    readHeader(socket, (header) => {
      leave();
      if (header.kind === 'fault') {
        socket.destroy();
        if (header.why !== null) logFault(address, header.why);
        return;
      }
      setProxiedClient(socket, header);
      if (header.address !== null) handshakes?.begin(socket, header);
      admit(socket);
    });
  });
}

/** `why` is null if no byte arrived, as in a proxy's TCP health check. */
type ProxyHeaderResult =
  (ProxyHeader & { readonly kind: 'header' }) | { readonly kind: 'fault'; readonly why: string | null };

/** Takes the header off a connection's bytes and leaves the rest in it. */
function readHeader(socket: Socket, done: (read: ProxyHeaderResult) => void): void {
  let bytes: Buffer = Buffer.alloc(0);
  let isDone = false;
  const finish = (read: ProxyHeaderResult): void => {
    if (isDone) return;
    isDone = true;
    timer.clear();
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
        // `read` returns one chunk at a time, and 'readable' comes again only when it has returned null.
        onReadable();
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
  const timer = new InputTimeout(
    () => finish({ kind: 'fault', why: 'no PROXY header in time' }),
    proxyHeaderMs,
  ).unref();
  socket.on('readable', onReadable).on('end', onEnd).on('close', onEnd).on('error', onEnd);
}

/**
 * Carries the client's address across the TLS handshake. A TLS socket does not expose its TCP socket, but the two have the same local and
 * remote address and port, which are unique.
 */
class TlsAddressMap {
  readonly #clients = new Map<string, ProxiedClient>();

  constructor(server: TlsServer) {
    server.prependListener('secureConnection', (secure: TLSSocket) => {
      const client = this.#clients.get(endsOf(secure));
      if (client !== undefined) setProxiedClient(secure, { ...client, bytes: 0 });
    });
  }

  begin(socket: Socket, client: ProxiedClient): void {
    const ends = endsOf(socket);
    this.#clients.set(ends, client);
    socket.once('close', () => this.#clients.delete(ends));
  }
}

const endsOf = ({ remoteAddress, remotePort, localAddress, localPort }: Socket): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
