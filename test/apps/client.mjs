// Says whose request it is, by every name that a framework has for that. Arguments: the framework, and what `trust proxy` is set to.
import { createServer } from 'node:http';
import { createRequire } from 'node:module';

const [kind, trust = 'null'] = process.argv.slice(2);
const trusted = JSON.parse(trust);
const port = process.env.PORT;
const late = [];

/** What the socket still says once the connection carries somebody else's request. */
const later = (req) => late.push(() => req.socket.remoteAddress);

const peerOf = ({ remoteAddress, remotePort, remoteFamily, encrypted }) => ({
  remoteAddress,
  remotePort,
  remoteFamily,
  encrypted,
});

function serveExpress(name) {
  const express = createRequire(import.meta.url)(name);
  const app = express();
  if (trusted !== null) app.set('trust proxy', trusted);
  app.get('/', (req, res) => {
    const { ip, ips, protocol, secure, hostname, headers } = req;
    res.json({ chain: headers['x-forwarded-for'], ip, ips, protocol, secure, hostname, ...peerOf(req.connection) });
  });
  return app;
}

const apps = {
  node() {
    const server = createServer((req, res) => {
      if (req.url === '/late') return res.end(JSON.stringify(late.map((look) => look())));
      later(req);
      res.end(JSON.stringify(peerOf(req.socket)));
    });
    server.on('upgrade', (req, socket) => {
      socket.write('HTTP/1.1 101 Switching Protocols\r\nconnection: upgrade\r\nupgrade: own\r\n\r\n');
      setTimeout(() => socket.end(JSON.stringify([req.socket.remoteAddress, socket.remoteAddress])), 50);
    });
    server.listen(port);
  },
  express: () => serveExpress('express').listen(port),
  express4: () => createServer(serveExpress('express4')).listen(port),
  async fastify() {
    const { default: fastify } = await import('fastify');
    // Fastify takes a count of hops only as a function.
    const trustProxy = typeof trusted === 'number' ? (_address, hop) => hop < trusted : trusted;
    const app = fastify(trusted === null ? {} : { trustProxy });
    app.get('/', ({ ip, protocol, hostname, socket }) => ({ ip, protocol, hostname, ...peerOf(socket) }));
    await app.listen({ port: Number(port) });
  },
  async koa() {
    const { default: Koa } = await import('koa');
    const app = new Koa({ proxy: trusted !== null, maxIpsCount: typeof trusted === 'number' ? trusted : 0 });
    app.use((ctx) => {
      const { ip, protocol, secure, hostname } = ctx;
      ctx.body = { ip, protocol, secure, hostname, ...peerOf(ctx.socket) };
    });
    app.listen(port);
  },
  async hono() {
    const [{ Hono }, { serve }] = await Promise.all([import('hono'), import('@hono/node-server')]);
    const { getConnInfo } = await import('@hono/node-server/conninfo');
    const app = new Hono();
    app.get('/', (c) => c.json({ ...getConnInfo(c).remote, protocol: new URL(c.req.url).protocol }));
    serve({ fetch: app.fetch, port: Number(port) });
  },
};
await apps[kind]();
