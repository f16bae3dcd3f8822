import { type AddressInfo, isIPv4, isIPv6, type Server } from 'node:net';

/** The address an app asked to listen on, as `server.address()` would have said it. */
export function requestedAddress(host: string | null, port: number): AddressInfo {
  // Without a host Node listens on every address, IPv6 first. A host name is not resolved, since it can only mean this machine.
  const address = host === null ? '::' : isAddress(host) ? host : '127.0.0.1';
  return { address, family: address.includes(':') ? 'IPv6' : 'IPv4', port };
}

/** The first `isIPv6` call in a process takes about 10 ms, so it is skipped for hosts without a colon. */
const isAddress = (host: string): boolean => isIPv4(host) || (host.includes(':') && isIPv6(host));

/** Makes `server.address()` return the requested address, because frameworks print it and read the port from it. */
export function presentAddress(server: Server, asked: AddressInfo): void {
  Object.defineProperty(server, 'address', {
    configurable: true,
    writable: true,
    value: () => (server.listening ? { ...asked } : null),
  });
}
