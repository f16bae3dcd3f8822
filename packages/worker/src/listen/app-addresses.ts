import { type AddressInfo, isIPv4, isIPv6, type Server } from 'node:net';

/** The address an app asked to listen on, as `server.address()` would have said it. */
export function requestedAddress(host: string | null, port: number): AddressInfo {
  // Without a host Node listens on every address, IPv6 first. A name is not looked up: every one that makes sense here is this machine.
  const address = host === null ? '::' : isAddress(host) ? host : '127.0.0.1';
  return { address, family: address.includes(':') ? 'IPv6' : 'IPv4', port };
}

/** Node's first look for an IPv6 address takes some 10 ms, in every process: only for what could be one. */
const isAddress = (host: string): boolean => isIPv4(host) || (host.includes(':') && isIPv6(host));

/** `server.address()` answers what was asked for: frameworks print it, and read the port back. */
export function presentAddress(server: Server, asked: AddressInfo): void {
  Object.defineProperty(server, 'address', {
    configurable: true,
    writable: true,
    value: () => (server.listening ? { ...asked } : null),
  });
}
