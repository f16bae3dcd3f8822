// The apps of this folder side by side, each under its own name in the header X-App.
import fastifySession from '@fastify/session';
import { getRequestListener } from '@hono/node-server';
import earlierFastifySession from 'fastify-session-11.1';
import Koa from 'koa';
import Koa3 from 'koa3';
import { app as expressSession } from './express-session.mjs';
import { app as fastify } from './fastify.mjs';
import { makeApp as withFastifySession } from './fastify-session.mjs';
import { app as hono } from './hono.mjs';
import { makeApp as withKoa } from './koa.mjs';
import { onExpress, onFastify } from './nest.mjs';
import { app as next } from './next.mjs';

await fastify.ready();
await onExpress.init();
await onFastify.init();
await onFastify.getHttpAdapter().getInstance().ready();

export const apps = {
  'express-session': expressSession,
  fastify: (req, res) => fastify.routing(req, res),
  'fastify-session': await withFastifySession(fastifySession),
  'fastify-session-11.1': await withFastifySession(earlierFastifySession),
  hono: getRequestListener(hono.fetch),
  koa: withKoa(Koa).callback(),
  koa3: withKoa(Koa3).callback(),
  'nest-express': onExpress.getHttpAdapter().getInstance(),
  'nest-fastify': (req, res) => onFastify.getHttpAdapter().getInstance().routing(req, res),
  next,
};

export const listener = (req, res) => apps[req.headers['x-app']](req, res);
