// Requests that change their session where nothing catches what that throws: POST /<where>/<what>, each framework under its own name in X-App.
import { EventEmitter } from 'node:events';
import http from 'node:http';
import { Writable } from 'node:stream';
import { setTimeout as wait } from 'node:timers/promises';
import express from 'express';
import expressSession from 'express-session';
import fastify from 'fastify';
import Koa from 'koa';
import { session, withSession } from 'limpet';
import { limpet } from 'limpet/express-session';
import { limpetSession as fastifyPlugin } from 'limpet/fastify';
import { limpetSession as koaMiddleware } from 'limpet/koa';
import { WebSocketServer } from 'ws';

/** Each throws when it is done to a session: the last two only because of what was done before. */
const changes = {
  function: (own) => {
    own().act = () => {};
  },
  large: (own) => {
    own().text = 'x'.repeat(100_000);
  },
  ended: (own) => {
    own().late = 1;
  },
  begun: (own, res) => {
    res.write('the head');
    own().first = 1;
  },
};

/** Where it is done: nobody is above it, or nobody who would answer. */
const places = {
  async: async (act) => {
    await wait(1);
    act();
  },
  timer: (act) => void setTimeout(act, 1),
  emitter: (act) => {
    const emitter = new EventEmitter().on('done', act);
    setImmediate(() => emitter.emit('done'));
  },
  promise: (act) => void wait(1).then(act),
  upload: (act, req) => void req.on('end', act).resume(),
  stream: (act, req) => void req.pipe(new Writable({ write: () => act() })),
  save: (act, _, own) => void own().save(() => act()),
  wrapped: (act) => {
    setTimeout(() => {
      try {
        act();
      } catch (cause) {
        throw new Error('the report cannot be noted', { cause });
      }
    }, 1);
  },
};

/** Requests that wait until their user has signed out. */
const waiting = new Map();

async function respond(req, res, own) {
  const [, where, what] = req.url.split('/');
  if (where === 'in') own().name = 'mia';
  if (where === 'out') await own().destroy();
  const place = places[where];
  if (place === undefined) return void res.end(where);
  if (what === 'ended') await new Promise((resolve) => waiting.set(req.headers['x-key'], resolve));
  const act = () => {
    // A second part of the handler knows nothing of the first, and must not fail for it.
    if (what !== 'begun') setTimeout(() => res.headersSent || res.setHeader('x-late', '1').end('late'), 20);
    changes[what](own, res);
    res.end('done');
  };
  return place(act, req, own);
}

const plain = session();
const onExpress = (middleware) => {
  const app = express();
  app.use(middleware);
  return app.use((req, res) => void respond(req, res, () => req.session));
};
const koa = new Koa();
koa.use(koaMiddleware());
koa.use((ctx) => {
  ctx.respond = false;
  ctx.status = 200;
  void respond(ctx.req, ctx.res, () => ctx.session);
});
const onFastify = fastify();
onFastify.addContentTypeParser('*', (_request, _body, done) => done(null));
await onFastify.register(fastifyPlugin);
onFastify.all('/*', (request, reply) => {
  reply.hijack();
  void respond(request.raw, reply.raw, () => request.session);
});
await onFastify.ready();

const apps = {
  plain: (req, res) => plain(req, res, () => respond(req, res, () => req.session)),
  express: onExpress(session()),
  'express-session': onExpress(expressSession({ ...limpet(), secret: 'keyboard cat' })),
  koa: koa.callback(),
  fastify: (req, res) => onFastify.routing(req, res),
};

const server = http.createServer((req, res) => {
  const { 'x-app': app = 'plain', 'x-key': key } = req.headers;
  if (req.url === '/waits') return res.end(String(waiting.has(key)));
  if (req.url === '/go') {
    waiting.get(key)();
    return res.end();
  }
  if (req.url === '/own-fault') throw new TypeError('a fault of the app');
  return apps[app](req, res);
});
new WebSocketServer({ server }).on('connection', (socket, req) => {
  socket.on('message', async () => {
    await withSession(req, (own) => {
      own.act = () => {};
    });
    socket.send('done');
  });
});
server.listen(process.env.PORT);
