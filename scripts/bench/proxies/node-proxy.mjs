// One of Node's proxy libraries doing what the balancer does: a node chosen by the session cookie, connections kept alive, X-Forwarded-For.
// PROXY names the library, BACKENDS the addresses, CERT and KEY are there for TLS.
import { readFileSync } from 'node:fs';
import { Agent, createServer } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import { connect, createServer as createByteServer } from 'node:net';
import { createServer as createTlsByteServer } from 'node:tls';

const backends = JSON.parse(process.env.BACKENDS);
const tls = process.env.CERT && { cert: readFileSync(process.env.CERT), key: readFileSync(process.env.KEY) };

/** FNV-1a of the cookie's value: a cheap hash, so that the libraries are measured and not it. */
function backendOf({ headers: { cookie = '' } }) {
  const from = cookie.indexOf('JSESSIONID=');
  let hash = 0x811c9dc5;
  for (let at = from; at >= 0 && at < cookie.length && cookie[at] !== ';'; at += 1) {
    hash = Math.imul(hash ^ cookie.charCodeAt(at), 0x01000193);
  }
  return backends[(hash >>> 0) % backends.length];
}

async function listenWithHttpProxy(name) {
  const { default: httpProxy } = await import(name);
  const proxy = httpProxy.createProxyServer({ agent: new Agent({ keepAlive: true, maxSockets: 1_024 }), xfwd: true });
  proxy.on('error', (_error, _req, res) => res.writeHead?.(502).end());
  const respond = (req, res) => proxy.web(req, res, { target: backendOf(req) });
  const server = tls ? createTlsServer(tls, respond) : createServer(respond);
  server.listen(0, '127.0.0.1', () => process.send(server.address()));
}

async function listenWithFastify() {
  const [{ default: fastify }, { default: proxy }] = await Promise.all([
    import('fastify'),
    import('@fastify/http-proxy'),
  ]);
  const app = fastify({ https: tls || null, forceCloseConnections: true });
  await app.register(proxy, {
    upstream: '',
    undici: { connections: 1_024, pipelining: 1 },
    replyOptions: {
      getUpstream: backendOf,
      rewriteRequestHeaders: (req, headers) => ({ ...headers, 'x-forwarded-for': req.socket.remoteAddress }),
    },
  });
  await app.listen({ host: '127.0.0.1', port: 0 });
  process.send(app.server.address());
}

/**
 * A TCP relay that copies bytes in both directions without parsing them. Its cost is the lower bound for a balancer
 * written in JavaScript.
 */
function listenForBytes() {
  let clients = 0;
  const relay = (client) => {
    const backend = backends[clients++ % backends.length];
    const node = backend.socketPath ? connect(backend.socketPath) : connect(new URL(backend).port, '127.0.0.1');
    for (const [from, to] of [
      [client, node],
      [node, client],
    ]) {
      from.on('data', (bytes) => to.write(bytes) || from.pause());
      to.on('drain', () => from.resume());
      from.on('error', () => to.destroy());
      from.on('close', () => to.destroy());
    }
  };
  const server = tls ? createTlsByteServer(tls, relay) : createByteServer(relay);
  server.listen(0, '127.0.0.1', () => process.send(server.address()));
}

if (process.env.PROXY === 'bytes') listenForBytes();
else if (process.env.PROXY === '@fastify/http-proxy') await listenWithFastify();
else await listenWithHttpProxy(process.env.PROXY);
