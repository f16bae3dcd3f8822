import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { headBytesCeiling } from '@limpet/core';
import httpProxy from 'http-proxy';
import { TestTraffic } from './test-traffic.ts';

export interface TestTarget {
  /** Of the tested version's balancer. */
  readonly url: string;
  /** Whether the app is told that the request has come by HTTPS. */
  readonly isSecure: boolean;
  /** The port of the live site, which the app finds in PORT. */
  readonly sitePort: number;
}

export interface TestProxy {
  readonly port: number;
  readonly traffic: TestTraffic;
  close(): void;
}

/** Opens the address of BASE_URL. A test speaks plain HTTP there, because the site's certificate is not valid for a loopback address. */
export async function openTestProxy({ url, isSecure, sitePort }: TestTarget): Promise<TestProxy> {
  // `toProxy` leaves the request's target as the client has written it.
  const forwarding = { target: url, secure: false, cookieDomainRewrite: '', toProxy: true };
  // http-proxy builds the options of each request on `ssl`, also without TLS.
  const proxy = httpProxy.createProxyServer({ ...forwarding, ssl: { maxHeaderSize: headBytesCeiling } });
  const traffic = new TestTraffic();
  const sockets = new Set<Socket>();
  // The balancer applies the site's limits.
  const options = { maxHeaderSize: headBytesCeiling, requestTimeout: 0, shouldUpgradeCallback: isWebSocket };
  const server = createServer(options);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  server.on('connection', (socket) => sockets.add(socket.once('close', () => sockets.delete(socket))));
  const accept = (request: IncomingMessage): IncomingMessage => {
    traffic.countRequest(request);
    return isSecure ? asHttps(request) : request;
  };
  server.on('request', (request, response) => proxy.web(accept(request), response));
  server.on('upgrade', (request, socket, head) => proxy.ws(accept(request), socket, head));
  proxy.on('proxyReq', (sent, { headersDistinct }) => {
    // http-proxy takes every DELETE without a length for one without a body.
    if (headersDistinct['transfer-encoding'] === undefined) return;
    sent.removeHeader('content-length');
    sent.setHeader('transfer-encoding', headersDistinct['transfer-encoding']);
  });
  proxy.on('proxyReqWs', (sent, request) => {
    const count = (received: IncomingMessage): void => traffic.countResponse(request, received);
    sent.once('upgrade', count).once('response', count);
  });
  proxy.on('error', (error, request) => {
    traffic.countError(request, error);
    request.socket.destroy();
  });
  proxy.on('proxyRes', (received, request, response) => {
    traffic.countResponse(request, received);
    const { headers } = received;
    if (headers.location) headers.location = keepInTest(headers.location, port, sitePort);
    if (headers['set-cookie']) headers['set-cookie'] = headers['set-cookie'].map(withoutSecure);
    // http-proxy would leave a response open that the app has cut, and hold the head of a stream back until its first event.
    received.on('error', () => response.destroy());
    setImmediate(() => response.headersSent || response.flushHeaders());
  });
  return {
    port,
    traffic,
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

/** Java's client and `curl --http2` offer another upgrade with ordinary requests. */
const isWebSocket = ({ headers }: IncomingMessage): boolean => headers.upgrade?.toLowerCase() === 'websocket';

/** A guard against CSRF compares Origin and Referer with the protocol that the app sees, so they change together. */
function asHttps(request: IncomingMessage): IncomingMessage {
  const { headers } = request;
  headers['x-forwarded-proto'] ??= 'https';
  if (headers['x-forwarded-proto'] !== 'https') return request;
  for (const name of ['origin', 'referer'] as const) {
    const value = headers[name];
    if (value !== undefined && `${value}/`.startsWith(`http://${headers.host}/`))
      headers[name] = value.replace('http', 'https');
  }
  return request;
}

/** The app may redirect to its own address with https, which BASE_URL does not speak, or with its PORT, where the old version serves. */
export function keepInTest(location: string, port: number, sitePort: number): string {
  const ownOrigin = new RegExp(`^https?://(?:127\\.0\\.0\\.1|localhost):(?:${port}|${sitePort})(?=[/?#]|$)`, 'i');
  return location.replace(ownOrigin, `http://127.0.0.1:${port}`);
}

/** Many clients send no Secure cookie over plain HTTP. Browsers do on loopback, and refuse some kinds of cookie without that attribute. */
export function withoutSecure(cookie: string): string {
  const needsSecure = /^__(?:Host|Secure|Http)-|;\s*(?:SameSite=None|Partitioned)\s*(?:;|$)/i.test(cookie);
  return needsSecure ? cookie : cookie.replace(/;\s*Secure\s*(?=;|$)/i, '');
}
