import type { Server, Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { plainAddress, setClientAddress } from '../http/addresses.ts';
import { type ProxyHeader, parseProxyHeader } from '../http/proxy-protocol.ts';
import { proxyFaultLogMs, proxyHeaderMs } from '../limits/limits.ts';
import type { Semaphore } from '../limits/semaphore.ts';
import type { BalancerContext } from '../proxy/context.ts';

type SocketHandler = (socket: Socket) => void;

/**
 * Puts the PROXY header in front of all that a server does with a new connection, a TLS handshake included. Only those
 * who are trusted are asked for one, and nobody is served who owes it: there is no guessing by what comes first.
 * `waiting`: the places of those that owe it still.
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
    // One that has been read from comes again because its upgrade is not spoken.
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

/** `why` null: not a byte has come, as when a proxy looks whether the port is open. */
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
    // An error after this is the next reader's. Of a connection that is given up it must not be uncaught.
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
 * Carries addresses over a handshake: a TLS socket does not tell which connection it runs on, but both have the same
 * two ends, and no two open connections have.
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

/** Tells of connections without a valid header: a proxy that is set up wrongly makes one after the other. */
class ProxyErrorLog {
  readonly #log: BalancerContext['log'];
  #toldAt = Number.NEGATIVE_INFINITY;
  #untold = 0;

  constructor(log: BalancerContext['log']) {
    this.#log = log;
  }

  note(peer: string, why: string): void {
    const nowMs = performance.now();
    if (nowMs - this.#toldAt < proxyFaultLogMs) {
      this.#untold += 1;
      return;
    }
    this.#log.warn({ peer, why, untold: this.#untold }, 'a connection without a valid PROXY header was closed');
    this.#toldAt = nowMs;
    this.#untold = 0;
  }
}
