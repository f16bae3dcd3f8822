import { isIPv4, isIPv6, type Server, type Socket } from 'node:net';
import { type TLSSocket, Server as TlsServer } from 'node:tls';
import { InputTimeout } from '@limpet/transport';
import ipaddr from 'ipaddr.js';
import { takeListeners } from '../connection/take-listeners.ts';
import { plainAddress, setClientAddress } from '../http/addresses.ts';
import type { Semaphore } from '../limits/concurrency.ts';
import { proxyFaultLogMs, proxyHeaderBytesMax, proxyHeaderMs } from '../limits/limits.ts';
import { throttle } from '../log/log.ts';
import type { BalancerContext } from '../proxy/route-request.ts';

/**
 * The PROXY protocol, versions 1 and 2 (HAProxy's proxy-protocol.txt), by which a TCP proxy passes on the client's address. Parsing is
 * strict, because a lenient parser could let a client choose its own address.
 */
export type ProxyHeader =
  /** Everything so far fits the beginning of a header. */
  | { readonly kind: 'more' }
  /** `bytes` of the input are the header. `address`: the client's; null: LOCAL or UNKNOWN. */
  | { readonly kind: 'header'; readonly bytes: number; readonly address: string | null }
  | { readonly kind: 'bad'; readonly why: string };

const textBegin = Buffer.from('PROXY ', 'latin1');
/** The longest line of version 1, with its end. */
const textBytesMax = 107;
const binaryBegin = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');
/** The twelve bytes above, version and command, family and transport, and the length of the rest. */
const binaryHeadBytes = 16;
/** The version 2 commands LOCAL (the proxy's own connection) and PROXY (a client's). */
const local = 0x20;
const proxy = 0x21;
const tcp4 = 0x11;
const tcp6 = 0x21;

const bad = (why: string): ProxyHeader => ({ kind: 'bad', why });

/** Reads the header at the beginning of what a connection has sent so far. */
export function parseProxyHeader(input: Buffer): ProxyHeader {
  if (begins(input, textBegin)) return input.length < textBegin.length ? { kind: 'more' } : parseText(input);
  if (begins(input, binaryBegin)) return input.length < binaryHeadBytes ? parseShort(input) : parseBinary(input);
  return bad('no PROXY header');
}

/** Whether one is the beginning of the other. */
function begins(input: Buffer, start: Buffer): boolean {
  const bytes = Math.min(input.length, start.length);
  return input.compare(start, 0, bytes, 0, bytes) === 0;
}

function parseText(input: Buffer): ProxyHeader {
  const end = input.subarray(0, textBytesMax).indexOf('\r\n');
  if (end < 0) return input.length < textBytesMax ? { kind: 'more' } : bad('a line of more than 107 bytes');
  const line = input.toString('latin1', 0, end);
  const bytes = end + 2;
  // Whatever follows the word is to be ignored.
  if (line === 'PROXY UNKNOWN' || line.startsWith('PROXY UNKNOWN ')) return { kind: 'header', bytes, address: null };
  const [, family, source = '', target = '', ...ports] = line.split(' ');
  const isAddress = family === 'TCP4' ? isIPv4 : family === 'TCP6' ? isPlainIPv6 : null;
  if (isAddress === null) return bad('neither TCP4, TCP6 nor UNKNOWN');
  if (!isAddress(source) || !isAddress(target)) return bad(`no addresses of ${family}`);
  if (ports.length !== 2 || !ports.every(isPort)) return bad('not two ports');
  return { kind: 'header', bytes, address: plainAddress(source) };
}

/** Without a zone: it means something on the sender's machine only. */
const isPlainIPv6 = (text: string): boolean => isIPv6(text) && !text.includes('%');
const isPort = (text: string): boolean => /^(?:0|[1-9][0-9]{0,4})$/.test(text) && Number(text) <= 65_535;

/** Rejects a wrong version or command before the header is complete. */
function parseShort(input: Buffer): ProxyHeader {
  const why = faultOfBinary(input);
  return why === null ? { kind: 'more' } : bad(why);
}

function faultOfBinary(input: Buffer): string | null {
  const [command, transport] = [input[12], input[13]];
  if (command === undefined) return null;
  if (command >> 4 !== 2) return 'another version than 2';
  if (command === local) return null;
  if (command !== proxy) return 'neither PROXY nor LOCAL';
  if (transport !== undefined && (transport >> 4 > 3 || (transport & 0xf) > 1))
    return 'a transport that is not a stream';
  return null;
}

/** Bytes of both addresses and ports, by family: none, IPv4, IPv6, Unix. */
const addressBytes = [0, 12, 36, 216];

function parseBinary(input: Buffer): ProxyHeader {
  const why = faultOfBinary(input);
  if (why !== null) return bad(why);
  const length = input.readUInt16BE(14);
  const bytes = binaryHeadBytes + length;
  if (bytes > proxyHeaderBytesMax) return bad(`a header of more than ${proxyHeaderBytesMax} bytes`);
  const isLocal = input[12] === local;
  const transport = input.readUInt8(13);
  // What LOCAL says of addresses is to be ignored, whatever it is.
  if (!isLocal && length < (addressBytes[transport >> 4] ?? 0)) return bad('too short for its addresses');
  if (input.length < bytes) return { kind: 'more' };
  // The TLVs after the addresses are not used.
  return { kind: 'header', bytes, address: isLocal ? null : readAddress(input, transport) };
}

/** The source address of TCP over IPv4 or IPv6. Of anything else the proxy itself is the peer, as with UNKNOWN. */
function readAddress(input: Buffer, transport: number): string | null {
  if (transport === tcp4) return input.subarray(binaryHeadBytes, binaryHeadBytes + 4).join('.');
  if (transport !== tcp6) return null;
  const address = new ipaddr.IPv6([...input.subarray(binaryHeadBytes, binaryHeadBytes + 16)]);
  return address.isIPv4MappedAddress() ? address.toIPv4Address().toString() : address.toRFC5952String();
}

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
