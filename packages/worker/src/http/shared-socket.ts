import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { connectionAuthScheme } from '@limpet/core';
import { adaptExpress, isJudgingProxy } from './proxy-trust.ts';

/**
 * A connection from a balancer carries the requests of many clients in turn. The socket shows the app the address of the current client, so
 * that access lists and rate limits by address keep working.
 */

/** The client in the balancer's format, `192.0.2.7 51234 https`. Parsed only when the app asks. */
const client = Symbol('limpet.client');
const appPort = Symbol('limpet.port');
type ClientSocket = Socket & {
  [client]?: string;
  [appPort]?: number;
  _httpMessage?: { readonly req?: { readonly app?: unknown } } | null;
};

const balancer = '127.0.0.1';
/** Before its first request, a connection shows the balancer's address. */
const nobody = `${balancer} 0 http`;

type PeerProperty = 'remoteAddress' | 'remoteFamily' | 'remotePort' | 'encrypted';
type PeerPropertyReader = (reported: string) => string | number | true | undefined;

const addressIn = (reported: string): string =>
  isJudgingProxy() ? balancer : reported.slice(0, reported.indexOf(' '));

const shown: { readonly [name in PeerProperty]: PeerPropertyReader } = {
  remoteAddress: addressIn,
  remoteFamily: (reported) => (addressIn(reported).includes(':') ? 'IPv6' : 'IPv4'),
  remotePort: (reported) => Number(reported.split(' ', 2)[1]),
  // As on a TLS socket; a plain one has no such property.
  encrypted: (reported) => reported.endsWith(' https') || undefined,
};

const peer: PropertyDescriptorMap = Object.fromEntries(
  Object.entries(shown).map(([name, read]) => [
    name,
    {
      configurable: true,
      enumerable: false,
      get(this: ClientSocket) {
        // An Express app that is called from a wrapper function is not a listener of the server, so it is first seen here.
        adaptExpress(this._httpMessage?.req?.app);
        return read(this[client] ?? nobody);
      },
    },
  ]),
);

/** All sockets share these getters. One of its own would put a socket into V8's dictionary mode, which slows every access to it. */
const local: PropertyDescriptorMap = {
  localAddress: { configurable: true, get: () => balancer },
  localFamily: { configurable: true, get: () => 'IPv4' },
  localPort: {
    configurable: true,
    get(this: ClientSocket) {
      return this[appPort];
    },
  },
};

/** Lets a connection over the Unix socket look like one over TCP to `localPort`. */
export function presentPeer(socket: Socket, localPort: number): void {
  (socket as ClientSocket)[client] = nobody;
  (socket as ClientSocket)[appPort] = localPort;
  Object.defineProperties(socket, {
    ...peer,
    ...local,
    address: {
      configurable: true,
      writable: true,
      value: () => ({ address: balancer, family: 'IPv4', port: localPort }),
    },
    // Node's throws for a Unix socket.
    resetAndDestroy: { configurable: true, writable: true, value: () => socket.destroy() },
  });
}

/** Makes the socket show this client's address. */
export function presentClient(socket: Socket, reported: string): void {
  (socket as ClientSocket)[client] = reported;
}

/** A property of the socket as it was while it showed this client. */
export const readPeerProperty = (socket: Socket, name: string | symbol, reported: string): unknown =>
  typeof name === 'string' && Object.hasOwn(shown, name)
    ? shown[name as PeerProperty](reported)
    : Reflect.get(socket, name);

type Listener = (...args: unknown[]) => void;
type Key = string | symbol;

/** The socket as the server's `connection` listeners have left it. */
interface Baseline {
  readonly timeoutMs: number;
  readonly keys: ReadonlySet<Key>;
  readonly listeners: ReadonlyMap<Key, readonly unknown[]>;
  readonly listenerCount: number;
  readonly keyCount: number;
}

/**
 * A connection from a balancer carries the requests of many clients in turn, and an app takes it for one client's. So whatever a request
 * does to it ends with that request: its timeout, its listeners, its properties, a pause. To the app each request looks like that of a
 * client without keep-alive, whose `close` listeners are called after the response.
 */
export class SharedSocket {
  readonly #socket: Socket;
  #baseline: Baseline | null = null;
  /** The client has signed in the connection, which is then its own. Such middleware keeps the user on the socket. */
  #isDedicated = false;
  /** Takes the properties of the last request, until they are removed from the socket. */
  #unrestored: Map<Key, unknown> | null = null;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Call before the app sees the request. `client`: as the balancer reports it. */
  begin(req: IncomingMessage, client: string): void {
    const socket = this.#socket;
    this.#restore();
    presentClient(socket, client);
    const { authorization } = req.headers;
    this.#isDedicated ||= authorization !== undefined && connectionAuthScheme.test(authorization);
    if (this.#baseline === null) this.#baseline = readBaseline(socket);
    else if (this.#baseline.timeoutMs > 0) socket.setTimeout(this.#baseline.timeoutMs);
  }

  /** Call when the response has closed. */
  end(req: IncomingMessage & { client?: Socket }, client: string): void {
    const socket = this.#socket;
    const baseline = this.#baseline;
    if (baseline === null || socket.destroyed) return;
    // Only the balancer closes an idle connection: a close by the worker would race with the next request.
    if (socket.timeout) socket.setTimeout(0);
    if (socket.isPaused() && req.complete) socket.resume();
    if (this.#isDedicated) return;
    const finished = new FinishedRequest(req, client);
    req.socket = new Proxy(socket, finished);
    // Node's alias of `req.socket`.
    req.client = req.socket;
    if (countListeners(socket) === baseline.listenerCount && countKeys(socket) === baseline.keyCount) return;
    // Later, because most listeners are removed by the app itself when it learns that the response has closed.
    this.#unrestored = finished.properties;
    setImmediate(() => this.#restore());
  }

  #restore(): void {
    const [socket, baseline, properties] = [this.#socket, this.#baseline, this.#unrestored];
    this.#unrestored = null;
    if (properties === null || baseline === null || socket.destroyed) return;
    for (const event of socket.eventNames()) {
      const added = socket.rawListeners(event).filter((one) => !baseline.listeners.get(event)?.includes(one));
      for (const listener of added as Listener[]) {
        socket.removeListener(event, listener);
        // Apps release in them what the request has acquired.
        if (event === 'close') process.nextTick(() => listener.call(socket, false));
      }
    }
    for (const key of Reflect.ownKeys(socket)) {
      if (baseline.keys.has(key)) continue;
      properties.set(key, Reflect.get(socket, key));
      Reflect.deleteProperty(socket, key);
    }
  }
}

function readBaseline(socket: Socket): Baseline {
  // Node creates this property at the first call.
  socket.setTimeout(socket.timeout ?? 0);
  return {
    timeoutMs: socket.timeout ?? 0,
    keys: new Set(Reflect.ownKeys(socket)),
    listeners: new Map(socket.eventNames().map((event) => [event, socket.rawListeners(event)])),
    // Node listens to `close` for the current response, and has stopped when that has closed.
    listenerCount: countListeners(socket) - (Reflect.get(socket, '_httpMessage') ? 1 : 0),
    keyCount: countKeys(socket),
  };
}

/** Twice as fast as `Reflect.ownKeys`, and it runs for every request. */
const countKeys = (socket: Socket): number => Object.keys(socket).length + Object.getOwnPropertySymbols(socket).length;

const countListeners = (socket: Socket): number =>
  socket.eventNames().reduce((count, event) => count + socket.listenerCount(event), 0);

/** The methods by which a finished request would disturb the one that has the connection now. */
const disturbing: ReadonlySet<Key> = new Set([
  'destroy',
  'destroySoon',
  'resetAndDestroy',
  'end',
  'write',
  'cork',
  'pause',
  'setTimeout',
  'on',
  'once',
  'addListener',
  'prependListener',
  'prependOnceListener',
  'removeAllListeners',
]);

/** `req.socket` after the response: it keeps the request's client and properties, and no longer acts on the connection. */
class FinishedRequest implements ProxyHandler<Socket> {
  readonly #req: IncomingMessage;
  readonly #client: string;
  #properties: Map<Key, unknown> | null = null;

  constructor(req: IncomingMessage, client: string) {
    this.#req = req;
    this.#client = client;
  }

  get properties(): Map<Key, unknown> {
    this.#properties ??= new Map();
    return this.#properties;
  }

  get(socket: Socket, key: Key, view: Socket): unknown {
    // While its body still arrives, the connection is this request's.
    if (disturbing.has(key) && this.#req.complete) return () => view;
    if (this.#properties?.has(key)) return this.#properties.get(key);
    return readPeerProperty(socket, key, this.#client);
  }

  set(socket: Socket, key: Key, value: unknown): boolean {
    if (key in socket && !this.#properties?.has(key)) return Reflect.set(socket, key, value);
    this.properties.set(key, value);
    return true;
  }
}
