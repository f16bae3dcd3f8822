// Each route uses one part of the API of http.Server, IncomingMessage, ServerResponse or the socket.
import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';

/** What has happened to the requests with `?log=NAME`. */
const logs = new Map();
const json = (res, value) => res.end(JSON.stringify(value));
const high = `${Buffer.from('ü漏').toString('latin1')}\xe0.txt`;

async function readBody(req) {
  const pieces = [];
  for await (const piece of req) pieces.push(piece);
  return Buffer.concat(pieces);
}

let late = [];

const routes = {
  '/': (_, res) => res.end('page'),
  '/log': (_, res, { query }) => json(res, logs.get(query.get('of')) ?? []),
  '/slow': (_, res, { query }) => setTimeout(() => res.end('slow'), Number(query.get('ms'))),

  '/request': async (req, res) => {
    const body = await readBody(req);
    const { method, url, httpVersion, headers, headersDistinct, rawHeaders, trailers, complete } = req;
    const digest = `${body.length} ${createHash('sha1').update(body).digest('hex')}`;
    json(res, { method, url, httpVersion, headers, headersDistinct, rawHeaders, trailers, complete, digest });
  },
  '/socket': ({ socket }, res) => {
    const { remoteAddress, remoteFamily, remotePort, localAddress, localPort, encrypted, readyState } = socket;
    const returnsItself = [socket.setNoDelay(true), socket.setKeepAlive(true, 1000), socket.ref()].map(
      (result) => result === socket,
    );
    const isOwn = { server: socket.server === server, response: res.socket === socket };
    const ports = { remotePort, localPort, ofSocket: socket.address().port, ofServer: server.address().port };
    json(res, { remoteAddress, remoteFamily, localAddress, encrypted, readyState, returnsItself, isOwn, ports });
  },
  '/server': (_, res) => json(res, [server.keepAliveTimeout, server.requestTimeout, server.headersTimeout]),
  '/reopen': (_, res) => {
    server.close().listen(process.env.PORT, '127.0.0.1', () => res.end(String(process.pid)));
  },
  '/pid': (_, res) => res.end(String(process.pid)),
  '/events': (req, res, { log }) => {
    for (const event of ['end', 'close']) req.on(event, () => log(`req ${event}`));
    for (const event of ['finish', 'close']) res.on(event, () => log(`res ${event}`));
    req.resume().on('end', () => res.end('done', () => log('callback')));
  },
  '/own-api': async (req, res, { query }) => {
    const { host, connection, 'content-length': length, ...headers } = req.headers;
    const depth = Number(query.get('depth'));
    const path = depth > 1 ? `/own-api?depth=${depth - 1}` : '/';
    const api = await fetch(`http://127.0.0.1:${process.env.PORT}${path}`, { method: req.method, headers });
    res.writeHead(api.status).end(await api.text());
  },

  '/status': (_, res, { query }) => res.writeHead(Number(query.get('is')), query.get('why') ?? undefined).end('body'),
  '/headers': (_, res) => {
    res.setHeader('Set-Cookie', ['a=1', 'b=2; Expires=Wed, 01 Jan 2098 00:00:00 GMT']);
    res.setHeader('x-MiXed', ['one', 'two']).setHeader('X-Empty', '').setHeader('X-Number', 7);
    res.appendHeader('X-Large', 'x'.repeat(12_000));
    res.writeHead(302, { Location: `http://127.0.0.1:1/a b?c=%zz` }).end(JSON.stringify(res.getHeaderNames()));
  },
  '/high-bytes': async (_, res, { query }) => {
    const form = query.get('form');
    const body = Buffer.alloc(form === 'large' ? 200_000 : form === 'empty' ? 0 : 4, 'x');
    // Written by hand, because Node's own writer changes these bytes.
    const length = form === 'chunked' ? 'Transfer-Encoding: chunked' : `Content-Length: ${body.length}`;
    const head = `HTTP/1.1 200 OK\r\n${length}\r\nContent-Disposition: attachment; filename="${high}"\r\nX-Name: ${high}`;
    res.socket.write(`${head}\r\nConnection: close\r\n\r\n`, 'latin1');
    await sleep(30);
    res.socket.end(form === 'chunked' ? '4\r\nxxxx\r\n0\r\n\r\n' : body);
  },
  '/download': (_, res) => {
    res.setHeader('Content-Disposition', 'attachment; filename="Müller.pdf"').setHeader('X-Name', 'Müller');
    res.setHeader('Content-Length', 4).end(Buffer.from('data'));
  },
  '/no-date': (_, res) => {
    res.sendDate = false;
    res.end('body');
  },
  '/hints': (_, res) => {
    res.writeEarlyHints({ link: '</style.css>; rel=preload; as=style' });
    res.writeProcessing();
    res.end('body');
  },
  '/trailers': (_, res) => {
    res.writeHead(200, { Trailer: 'Server-Timing' }).write('body');
    res.addTrailers({ 'Server-Timing': 'total;dur=1' });
    res.end();
  },
  '/encodings': (_, res) => {
    res.cork();
    res.write('ü', 'latin1');
    res.write('c3bc', 'hex');
    res.write(new Uint8Array([1, 2]));
    res.write('');
    res.uncork();
    res.end('ü', 'utf16le');
  },
  '/pipe': (_, res) => {
    const pieces = Array.from({ length: 64 }, (_, at) => Buffer.alloc(65_536, at));
    pipeline(Readable.from(pieces), res).catch(() => {});
  },
  '/duplex': (req, res) => {
    res.flushHeaders();
    req.pipe(res);
  },
  '/too-large': (_, res, { query }) => res.writeHead(413, query.has('close') ? { Connection: 'close' } : {}).end('no'),
  '/destroy-midway': (_, res) => res.write('part', () => setTimeout(() => res.destroy(), 30)),
  '/destroy': (req, _, { log, query }) => {
    log('ran');
    req.socket[query.get('by')]();
  },

  '/stream': (req, res, { log, query }) => {
    if (query.has('head')) res.writeHead(200, { 'Content-Type': 'text/event-stream' }).flushHeaders();
    const timer = query.has('data') ? setInterval(() => res.write('data: word\n\n'), 20) : undefined;
    req.resume();
    log('open');
    res.on('close', () => {
      clearInterval(timer);
      log(res.writableFinished ? 'finished' : 'aborted');
    });
  },
  '/too-long': (_, res) =>
    res.writeHead(200, { 'Content-Length': 4 }).write('body', () => setTimeout(() => res.end('more'), 200)),
  '/unended': (_, res) => res.writeHead(200, { 'Content-Length': 4 }).write('body'),

  '/timeout': (req, res, { query }) => {
    const target = { req, res, socket: req.socket }[query.get('on')];
    target.setTimeout(100, ...(query.has('callback') ? [() => req.socket.destroy()] : []));
    res.end('set');
  },
  '/timed-out': (_, res) => res.setTimeout(50, () => res.writeHead(503).end('timed out')),
  '/mark': ({ socket }, res, { log }) => {
    socket.user = 'anna';
    socket[Symbol.for('user')] = 'anna';
    socket.on('close', () => log('socket close')).on('error', () => {});
    res.on('close', () => setImmediate(() => log(`still ${res.req.socket.user}`)));
    res.end('marked');
  },
  '/marks': ({ socket }, res) =>
    json(res, [socket.user, socket[Symbol.for('user')], socket.listenerCount('error'), socket.timeout || 0]),
  '/pause': ({ socket }, res) => res.end('paused', () => socket.pause()),
  '/keep': (req, res) => {
    late.push(req.socket);
    res.end('kept');
  },
  '/act-late': (_, res, { query }) => {
    const args = { setTimeout: [1], write: ['late'] }[query.get('by')] ?? [];
    for (const socket of late) socket[query.get('by')](...args);
    late = [];
    setTimeout(() => res.end('unharmed'), 50);
  },
};

function handle(req, res) {
  const { pathname, searchParams: query } = new URL(req.url.replace(/^\/+/, '/'), 'http://app');
  const log = (text) => logs.set(query.get('log'), [...(logs.get(query.get('log')) ?? []), text]);
  (routes[pathname] ?? routes['/request'])(req, res, { query, log });
}

const server = createServer(handle);
server.on('checkContinue', (req, res) => {
  if (req.url === '/no-upload') return res.writeHead(403).end('not you');
  res.writeContinue();
  handle(req, res);
});
server.on('connect', (_, socket) => socket.end('HTTP/1.1 200 OK\r\n\r\n'));
if (process.env.UPGRADES)
  server.on('upgrade', ({ headers }, socket) => {
    const key = `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
    const accept = `Sec-WebSocket-Accept: ${createHash('sha1').update(key).digest('base64')}`;
    const lines = ['Connection: Upgrade', `Upgrade: ${headers.upgrade}`, accept, `X-Name: ${high}`];
    socket.end(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('\r\n')}\r\n\r\n`, 'latin1');
  });
if (process.env.SERVER_TIMEOUT) server.setTimeout(Number(process.env.SERVER_TIMEOUT), (socket) => socket.end(timedOut));
const timedOut = 'HTTP/1.1 503 Service Unavailable\r\nContent-Length: 0\r\nConnection: close\r\n\r\n';
server.listen(process.env.PORT, '127.0.0.1');
