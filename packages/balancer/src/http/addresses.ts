import { isIP, isIPv4, isIPv6, type Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { networksOf } from '@limpet/core';
import ipaddr from 'ipaddr.js';
import { proxiedClientOf } from '../connection/proxied-client.ts';

/** Whether an address belongs to a trusted proxy. */
export type TrustedProxies = (address: string) => boolean;

/** Where IPv4 addresses lie in IPv6 (RFC 4291 §2.5.5.2). */
const mapped = { address: new ipaddr.IPv6([0, 0, 0, 0, 0, 0xffff, 0, 0]), bits: 96 };

/**
 * The address in IPv6, or null. `isIP` decides what is one, because ipaddr.js also accepts `0x7f.1` and `2130706433`, which other parsers
 * read differently.
 */
export function parseAddress(text: string): ipaddr.IPv6 | null {
  const family = isIP(text);
  if (family !== 6) return family === 4 ? ipaddr.IPv4.parse(text).toIPv4MappedAddress() : null;
  // ipaddr.js takes `::127.0.0.1` for the mapped address, and knows only some spellings of zones.
  return ipaddr.IPv6.parse(text.replace(/%.*/, '').replace(/^::(?=\d+\.)/, '0:0:0:0:0:0:'));
}

/** `entries` are addresses, networks and names of networks. Invalid ones are skipped here; option validation reports them. */
export function createTrustedProxies(entries: readonly string[]): TrustedProxies {
  if (entries.length === 0) return () => false;
  const networks = entries.flatMap(networksOf).flatMap(parseNetwork);
  // IPv4 is compared as numbers, because parsing an address into an object is slow, and most peers have such an address.
  const ranges = networks
    .filter(({ address, bits }) => address.match(mapped.address, Math.min(bits, mapped.bits)))
    .map(({ address: { parts }, bits }) => ({
      first: ((parts[6] ?? 0) << 16) | (parts[7] ?? 0),
      mask: bits <= mapped.bits ? 0 : -1 << (128 - bits),
    }));
  return (text) => {
    if (isIPv4(text)) {
      const bits = bitsOf(text);
      return ranges.some(({ first, mask }) => ((bits ^ first) & mask) === 0);
    }
    const peer = parseAddress(text);
    return networks.some(({ address, bits }) => peer?.match(address, bits));
  };
}

export const isLoopback: (address: string) => boolean = createTrustedProxies(['loopback']);

function parseNetwork(entry: string): readonly { readonly address: ipaddr.IPv6; readonly bits: number }[] {
  const [, text = '', prefix] = /^([^/]+)(?:\/([0-9]{1,3}))?$/.exec(entry) ?? [];
  const address = parseAddress(text);
  const bits = prefix === undefined ? 128 : Number(prefix) + (isIPv4(text) ? mapped.bits : 0);
  return address === null || bits > 128 ? [] : [{ address, bits }];
}

/** The first `bits4` or `bits6` bits of an address. Any other text is returned unchanged. Pins are stored under this spelling. */
export function networkOf(address: string, bits4: number, bits6: number): string {
  if (isIPv4(address)) return `4 ${keepBits(address.split('.').map(Number), 8, bits4).join('.')}`;
  const parts = parseAddress(address)?.parts;
  return parts === undefined ? address : `6 ${keepBits(parts, 16, bits6).join(':')}`;
}

/** The parts, `size` bits each, with everything behind the first `bits` set to 0. */
const keepBits = (parts: readonly number[], size: number, bits: number): readonly number[] =>
  parts.map((part, at) => {
    const dropped = size - Math.min(size, Math.max(0, bits - at * size));
    return (part >> dropped) << dropped;
  });

/** The 32 bits of a valid IPv4 address. */
function bitsOf(address: string): number {
  let bits = 0;
  let part = 0;
  for (let at = 0; at < address.length; at++) {
    const code = address.charCodeAt(at);
    if (code === 0x2e) bits = (bits | part) << 8;
    part = code === 0x2e ? 0 : 10 * part + code - 0x30;
  }
  return bits | part;
}

/** Normalizes an address: IPv4 without the IPv6 mapping a dual-stack listener shows, IPv6 without a zone. */
export function plainAddress(address = ''): string {
  if (!address.includes(':')) return address;
  const plain = address.replace(/^::ffff:(?=[0-9]+\.)/i, '');
  return plain.includes('%') ? plain.slice(0, plain.indexOf('%')) : plain;
}

/**
 * The address in an element of X-Forwarded-For, null when it has none. With a port, as some proxies write it, and IPv6
 * in brackets.
 */
export function parseForwardedAddress(element: string): string | null {
  if (isIPv4(element)) return element;
  const bracketed = /^\[([0-9A-Fa-f:.]+)\](?::[0-9]{1,5})?$/.exec(element)?.[1];
  if (bracketed !== undefined) return isIPv6(bracketed) ? plainAddress(bracketed) : null;
  const withPort = /^([0-9.]+):[0-9]{1,5}$/.exec(element)?.[1];
  if (withPort !== undefined) return isIPv4(withPort) ? withPort : null;
  return isIP(element) !== 0 && !element.includes('%') ? plainAddress(element) : null;
}

/** The address of the client at the other end: what its proxy's PROXY header says, else the peer's own. */
export const addressOf = (connection: Duplex & { readonly remoteAddress?: string | undefined }): string =>
  proxiedClientOf(connection)?.address ?? plainAddress(connection.remoteAddress);

/** The port that belongs to `addressOf`. */
export const clientPortOf = (connection: Socket): number | undefined =>
  proxiedClientOf(connection)?.port ?? connection.remotePort;

/** Bytes that the client has sent. */
export const bytesOf = (connection: Socket): number => connection.bytesRead - (proxiedClientOf(connection)?.bytes ?? 0);

/** Request targets and hosts. Path and query are never parsed and rebuilt: they go upstream byte for byte. */

export type RequestTarget =
  | { readonly kind: 'origin'; readonly path: string; readonly authority: string | null }
  | { readonly kind: 'asterisk' }
  | { readonly kind: 'bad'; readonly why: string };

const absolute = /^https?:\/\/([^/?#]*)(.*)$/is;
const hostPattern = /^(?:[A-Za-z0-9._-]+|\[([0-9A-Fa-f:.]+)\])(?::([0-9]{1,5}))?$/;

/** Whether `host` may stand in a Host header: a name or address and a port, nothing that a parser could read in two ways. */
export function isHost(host: string): boolean {
  const match = host.length <= 255 ? hostPattern.exec(host) : null;
  if (match === null) return false;
  const [, ipv6, port = '0'] = match;
  return (ipv6 === undefined || isIPv6(ipv6)) && Number(port) <= 65_535;
}

/** Whether the target of a CONNECT is valid (RFC 9112 §3.2.3): a host and a port from 1 to 65535. */
export function isAuthority(target: string): boolean {
  const port = Number(/:([0-9]{1,5})$/.exec(target)?.[1] ?? 0);
  return isHost(target) && port >= 1 && port <= 65_535;
}

/** What a request target means for this method (RFC 9112 §3.2). Absolute form becomes origin form with its own host. */
export function parseTarget(method: string, target: string): RequestTarget {
  if (target.includes('#')) return { kind: 'bad', why: 'a fragment in the target' };
  if (target.startsWith('/')) return { kind: 'origin', path: target, authority: null };
  if (target === '*') {
    return method === 'OPTIONS' ? { kind: 'asterisk' } : { kind: 'bad', why: 'the target * with another method' };
  }
  const match = absolute.exec(target);
  const authority = match?.[1] ?? '';
  if (match === null || !isHost(authority)) return { kind: 'bad', why: 'the request target' };
  const rest = match[2] ?? '';
  // An OPTIONS without a path is about the whole server, like `OPTIONS *` (RFC 9112 §3.2.4).
  if (rest === '' && method === 'OPTIONS') return { kind: 'asterisk' };
  return { kind: 'origin', path: rest.startsWith('/') ? rest : `/${rest}`, authority };
}
