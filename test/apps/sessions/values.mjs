// Puts a value that the request describes into the session, through the adapter that the first part of the path names.
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import { getRequestListener } from '@hono/node-server';
import express from 'express';
import expressSession from 'express-session';
import Fastify from 'fastify';
import { Hono } from 'hono';
import Koa from 'koa';
import Koa3 from 'koa3';
import { session } from 'limpet';
import { limpet as forExpress } from 'limpet/express-session';
import { limpetSession as fastifyAdapter } from 'limpet/fastify';
import { limpet as forFastify } from 'limpet/fastify-session';
import { limpetSession as honoAdapter } from 'limpet/hono';
import { limpetSession as koaAdapter } from 'limpet/koa';

class Id {
  #hex = 'c0ffee';
  toJSON() {
    return this.#hex;
  }
}
class Account {
  constructor(inner) {
    this.inner = inner;
  }
}

const kinds = {
  text: () => 'ann',
  number: () => 1.5,
  undefined: () => undefined,
  function: () => () => {},
  symbol: () => Symbol('one'),
  bigint: () => 7n,
  date: () => new Date(0),
  buffer: () => Buffer.from('ab'),
  url: () => new URL('http://shop.example/cart'),
  error: () => new Error('failed'),
  id: () => new Id(),
  large: () => 'x'.repeat(6_000),
  throwing: () => ({
    get value() {
      throw new Error('no value');
    },
  }),
  deep: () => Array.from({ length: 250 }).reduce((inner) => [inner], []),
  object: (a, b) => ({ a, b }),
  array: (...parts) => parts,
  named: (a, b) => Object.assign([a], { b }),
  map: (a) => new Map([['a', a]]),
  proxy: (...parts) => new Proxy(parts, {}),
  instance: (a) => new Account(a),
  cycle: (a) => {
    const cycle = { a };
    return Object.assign(cycle, { cycle });
  },
};
const build = ([kind, ...parts]) => kinds[kind](...parts.map(build));

/** As JSON, or as its type where it has none. */
function show(value) {
  try {
    return JSON.stringify({ value });
  } catch {
    return typeof value;
  }
}

/** Returns the body of the response: what the session now has. */
async function act(own, url) {
  const query = new URL(url, 'http://app').searchParams;
  const [how, mark] = [query.get('how'), query.get('mark')];
  if (how === 'start') own.box = {};
  else if (how !== null) {
    const value = build(JSON.parse(query.get('value')));
    own.mark = mark;
    if (how === 'in place') own.box.value = value;
    else own.box = { value };
    // An app that does not look at the error.
    if (how === 'save') await new Promise((resolve) => own.save(resolve));
  }
  return `${own.mark} ${show(own.box?.value)} ${own.box?.value instanceof Date}`;
}

const secret = 'a secret of the app, which has more than 32 characters';
const usual = { secret, resave: false, saveUninitialized: false };

function onExpress(middleware) {
  const app = express().use(middleware, async (req, res) => {
    const body = await act(req.session, req.url);
    if (req.query.how !== 'stream') return res.send(body);
    res.setHeader('content-length', Buffer.byteLength(body));
    res.write(body, () => res.end());
  });
  return app.use((_error, _req, res, _next) => res.status(500).send(''));
}

async function onFastify(...plugin) {
  const app = Fastify().register(fastifyCookie);
  await app.register(...plugin);
  await app.get('/*', (request) => act(request.session, request.url)).ready();
  return app.routing;
}

function onKoa(Application) {
  const koa = new Application().use(koaAdapter()).use(async (ctx) => {
    ctx.body = await act(ctx.session, ctx.url);
  });
  koa.silent = true;
  return koa.callback();
}
const hono = new Hono().use(honoAdapter()).get('*', async (c) => c.text(await act(c.get('session'), c.req.url)));
hono.onError((_, c) => c.text('', 500));

const apps = {
  session: onExpress(session()),
  fastify: await onFastify(fastifyAdapter),
  koa: onKoa(Koa),
  koa3: onKoa(Koa3),
  hono: getRequestListener(hono.fetch, { overrideGlobalObjects: false }),
  'express-session': onExpress(expressSession({ ...forExpress(), secret })),
  'fastify-session': await onFastify(fastifySession, { ...forFastify(), secret, cookie: { secure: false } }),
  'unchanged-express': onExpress(expressSession(usual)),
  'unchanged-genid': onExpress(expressSession({ ...usual, name: 'own', genid: () => randomUUID() })),
  'unchanged-fastify': await onFastify(fastifySession, { secret, cookie: { secure: false } }),
};
createServer((req, res) => apps[req.url.split('/')[1]](req, res)).listen(process.env.PORT);
