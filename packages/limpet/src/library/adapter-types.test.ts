import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';

/** One declaration serves every framework that uses Limpet's own sessions. */
const declared = `
import type {} from 'limpet';

declare module 'limpet' {
  interface SessionData {
    count: number;
  }
}
`;

/** Typical user code for each adapter, with a type error that the compiler must find. */
const apps: Readonly<Record<string, string>> = {
  'express-session': `
import express from 'express';
import expressSession from 'express-session';
import { limpet } from 'limpet/express-session';

declare module 'express-session' {
  interface SessionData {
    count: number;
  }
}

const app = express();
app.use(expressSession({ ...limpet(), secret: 'a secret', rolling: true }));
app.get('/', (req, res) => {
  req.session.count = (req.session.count ?? 0) + 1;
  // @ts-expect-error of another type
  req.session.count = 'one';
  res.json(req.session.cookie.maxAge);
});
`,
  fastify: `
import fastify from 'fastify';
import { limpetSession } from 'limpet/fastify';

const app = fastify();
await app.register(limpetSession, { rolling: true });
app.get('/', async (request) => {
  await request.session.regenerate();
  request.session.count = (request.session.count ?? 0) + 1;
  // @ts-expect-error of another type
  request.session.count = 'one';
  return request.session.id;
});
// @ts-expect-error no such option
await app.register(limpetSession, { rollin: true });
`,
  'fastify-session': `
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import fastify from 'fastify';
import { limpet } from 'limpet/fastify-session';

declare module 'fastify' {
  interface Session {
    count?: number;
  }
}

const app = fastify();
app.register(fastifyCookie);
app.register(fastifySession, { ...limpet(), secret: 'a secret of at least thirty-two characters' });
app.get('/', (request) => {
  request.session.count = (request.session.count ?? 0) + 1;
  // @ts-expect-error of another type
  request.session.count = 'one';
  return request.session.sessionId;
});
`,
  hono: `
import { serve } from '@hono/node-server';
import { Hono } from 'hono';
import { limpetSession } from 'limpet/hono';

const app = new Hono();
app.use(limpetSession());
app.get('/', (c) => {
  const session = c.get('session');
  session.count = (session.count ?? 0) + 1;
  // @ts-expect-error of another type
  c.var.session.count = 'one';
  return c.text(session.id);
});
serve(app);
`,
  koa: `
import Koa from 'koa';
import { limpetSession } from 'limpet/koa';

const app = new Koa();
app.use(limpetSession({ cookie: { sameSite: 'strict' } }));
app.use((ctx) => {
  ctx.session.count = (ctx.session.count ?? 0) + 1;
  // @ts-expect-error of another type
  ctx.session.count = 'one';
  ctx.body = ctx.session.id;
});
new Koa<{ user: string }, { db: object }>().use(limpetSession()).use((ctx) => {
  // @ts-expect-error of another type
  ctx.session.count = ctx.state.user;
  ctx.body = ctx.session.count;
});
`,
  next: `
import { getSession } from 'limpet/next';

export async function Page(): Promise<string> {
  const session = await getSession();
  session.count = (session.count ?? 0) + 1;
  // @ts-expect-error of another type
  session.count = 'one';
  return session.id;
}
`,
};

const root = fileURLToPath(new URL('../../../../', import.meta.url));
const compiler = join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin', 'tsc');
const options = {
  noEmit: true,
  strict: true,
  module: 'nodenext',
  target: 'es2023',
  types: ['node'],
  skipLibCheck: true,
};
/** Koa 4 has its own types, and apps with an earlier Koa have these. */
const koa3 = { koa: [join(root, 'node_modules/@types/koa/index.d.ts')] };
let folder = '';
beforeAll(async () => {
  // Inside node_modules, so that everything resolves as it does for an app.
  const cache = join(root, 'node_modules', '.cache');
  await mkdir(cache, { recursive: true });
  folder = await mkdtemp(join(cache, 'limpet-types-'));
});
afterAll(() => rm(folder, { recursive: true }));

test.each([
  // Compiled separately, because limpet/fastify and @fastify/session both declare request.session.
  [['express-session', 'fastify-session'], {}],
  [['declared', 'fastify', 'hono', 'koa', 'next'], {}],
  [['declared', 'koa'], koa3],
])('compiles apps that declare their attributes: %j', async (names, paths) => {
  const texts = { ...apps, declared };
  const files = names.map((name) => join(folder, `${name}.mts`));
  await Promise.all(names.map((name, at) => writeFile(files[at] ?? '', texts[name as keyof typeof texts] ?? '')));
  await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: { ...options, paths }, files }));
  const args = [compiler, '-p', folder];
  const compiled = await promisify(execFile)(process.execPath, args, { cwd: root }).catch((error: unknown) => error);
  expect((compiled as { stdout: string }).stdout).toBe('');
});
