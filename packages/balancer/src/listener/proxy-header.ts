import { isIPv4, isIPv6 } from 'node:net';
import ipaddr from 'ipaddr.js';
import type { ProxiedClient } from '../connection/proxied-client.ts';
import { plainAddress } from '../http/addresses.ts';
import { proxyHeaderBytesMax } from '../limits/limits.ts';

/**
 * The PROXY protocol, versions 1 and 2 (HAProxy's proxy-protocol.txt), by which a TCP proxy passes on the client's address. Parsing is
 * strict, because a lenient parser could let a client choose its own address.
 */
export type ProxyHeader =
  /** Everything so far fits the beginning of a header. */
  | { readonly kind: 'more' }
  /** `bytes` of the input are the header. LOCAL and UNKNOWN name no client. */
  | ({ readonly kind: 'header' } & ProxiedClient)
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
  return { kind: 'header', bytes, address: plainAddress(source), port: Number(ports[0]) };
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
  const address = isLocal ? null : readAddress(input, transport);
  if (address === null) return { kind: 'header', bytes, address };
  return { kind: 'header', bytes, address, port: input.readUInt16BE(binaryHeadBytes + (transport === tcp4 ? 8 : 32)) };
}

/** The source address of TCP over IPv4 or IPv6. Of anything else the proxy itself is the peer, as with UNKNOWN. */
function readAddress(input: Buffer, transport: number): string | null {
  if (transport === tcp4) return input.subarray(binaryHeadBytes, binaryHeadBytes + 4).join('.');
  if (transport !== tcp6) return null;
  const address = new ipaddr.IPv6([...input.subarray(binaryHeadBytes, binaryHeadBytes + 16)]);
  return address.isIPv4MappedAddress() ? address.toIPv4Address().toString() : address.toRFC5952String();
}
