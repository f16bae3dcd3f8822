import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { adaptExpress, isJudgingProxy } from './proxy-trust.ts';

/**
 * What the app sees at the other end of a connection. One from a balancer carries the requests of many clients, one after
 * the other: the socket shows whose request is being answered, so that access lists and rate limits by address hold.
 */

/** As the balancer names the client: `192.0.2.7 51234 https`. Only taken apart when the app asks. */
const client = Symbol('limpet.client');
type ClientSocket = Socket & { [client]?: string; _httpMessage?: { readonly req?: { readonly app?: unknown } } | null };

const balancer = '127.0.0.1';
/** Before its first request a connection is the balancer's own. */
const nobody = `${balancer} 0 http`;

type PeerProperty = 'remoteAddress' | 'remoteFamily' | 'remotePort' | 'encrypted';
type PeerPropertyReader = (told: string) => string | number | true | undefined;

const addressIn = (told: string): string => (isJudgingProxy() ? balancer : told.slice(0, told.indexOf(' ')));

const shown: { readonly [name in PeerProperty]: PeerPropertyReader } = {
  remoteAddress: addressIn,
  remoteFamily: (told) => (addressIn(told).includes(':') ? 'IPv6' : 'IPv4'),
  remotePort: (told) => Number(told.split(' ', 2)[1]),
  // As on a TLS socket; a plain one has no such property.
  encrypted: (told) => told.endsWith(' https') || undefined,
};

const peer: PropertyDescriptorMap = Object.fromEntries(
  Object.entries(shown).map(([name, read]) => [
    name,
    {
      configurable: true,
      enumerable: false,
      get(this: ClientSocket) {
        // An app that a function of the user's calls is no listener of the server: it is met here.
        adaptExpress(this._httpMessage?.req?.app);
        return read(this[client] ?? nobody);
      },
    },
  ]),
);

const constant = (value: unknown): PropertyDescriptor => ({ configurable: true, enumerable: false, get: () => value });
const loopback = constant(balancer);
const ipv4 = constant('IPv4');

/** Lets a connection over the Unix socket look like one over TCP to `localPort`. */
export function presentPeer(socket: Socket, localPort: number): void {
  const local = { address: balancer, family: 'IPv4', port: localPort };
  (socket as ClientSocket)[client] = nobody;
  Object.defineProperties(socket, {
    ...peer,
    localAddress: loopback,
    localFamily: ipv4,
    localPort: constant(localPort),
    address: { configurable: true, writable: true, value: () => ({ ...local }) },
  });
}

/** From now on the connection is this client's. */
export function presentClient(socket: Socket, told: string): void {
  (socket as ClientSocket)[client] = told;
}

/** Keeps the client of a request that is over: what still looks at its socket must not see the next one's. */
class FinishedRequest implements ProxyHandler<ClientSocket> {
  readonly #told: string;

  constructor(told: string) {
    this.#told = told;
  }

  get(socket: ClientSocket, name: string | symbol): unknown {
    if (typeof name === 'string' && Object.hasOwn(shown, name)) return shown[name as PeerProperty](this.#told);
    return Reflect.get(socket, name);
  }
}

/** The request is answered, its connection free for another client's. */
export function keepClient(req: IncomingMessage & { client?: Socket }, told: string): void {
  req.socket = new Proxy(req.socket, new FinishedRequest(told));
  // Node's other name for it.
  req.client = req.socket;
}
