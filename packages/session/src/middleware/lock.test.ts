import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { format } from 'node:util';
import express from 'express';
import { afterEach, expect, test, vi } from 'vitest';
import type { UntypedSession } from '../request/request-harness.test-suite.ts';
import { lock, waitersMax, waitMsDefault } from './lock.ts';
import { session } from './middleware.ts';
import { lingerMs } from './response.ts';

let server: Server | null = null;
afterEach(() => {
  vi.unstubAllGlobals();
  server?.close();
  server?.closeAllConnections();
});

const timeouts = { timeout: 60_000, interval: 5 };
/** Requests that wait in the handler until they are let go, in the order they came in. */
const inside: (() => void)[] = [];
const turn = (): Promise<void> => new Promise((resolve) => inside.push(resolve));
const entered = (count: number): Promise<void> => vi.waitFor(() => expect(inside).toHaveLength(count), timeouts);
const letGo = (): void => inside.shift()?.();

async function start(): Promise<(path: string, init?: RequestInit) => Promise<string>> {
  inside.length = 0;
  const app = express();
  app.use(session());
  const own = (req: express.Request) => (req as unknown as { session: UntypedSession }).session;
  app.get('/begin', (req, res) => {
    own(req)['n'] = 0;
    res.end();
  });
  app.get('/n', (req, res) => void res.end(String(own(req)['n'])));
  app.get('/add', lock(), async (req, res) => {
    const n = own(req)['n'] as number;
    await turn();
    own(req)['n'] = n + 1;
    res.end(String(n + 1));
  });
  app.get('/throw', lock(), async (req) => {
    own(req)['n'] = 50;
    await turn();
    throw new Error('on purpose');
  });
  const shared = lock();
  const untilLeft = (_req: express.Request, res: express.Response, next: () => void): void => {
    res.once('close', () => setImmediate(next));
    inside.push(next);
  };
  app.get('/endless', untilLeft, shared, () => void inside.push(() => {}));
  app.get('/behind', shared, (_req, res) => void res.end('in'));
  app.get('/stream', lock(), async (_req, res) => {
    res.write('begun ');
    await turn();
    res.end('ended');
  });
  app.use(
    ((error, _req, res, _next) =>
      void res.status(error.status ?? 500).end(String(error.code ?? error.message))) as express.ErrorRequestHandler,
  );
  // On a slow machine, the server would close an idle connection that `fetch` has already chosen.
  server = createServer({ keepAliveTimeout: 0 }, app).listen(0, '127.0.0.1', 2 * waitersMax);
  await once(server, 'listening');
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const [line = ''] = (await fetch(`${base}/begin`)).headers.getSetCookie();
  const headers = { cookie: line.split(';')[0] ?? '' };
  return async (path, init = {}) => {
    const response = await fetch(base + path, { headers, ...init });
    return `${response.status} ${await response.text()}`;
  };
}

test('runs three requests of a session one after the other', async () => {
  const get = await start();
  const responses = [get('/add'), get('/add'), get('/add')];
  for (let left = 3; left > 0; left -= 1) {
    await entered(1);
    letGo();
  }
  expect((await Promise.all(responses)).sort()).toEqual(['200 1', '200 2', '200 3']);
  expect(await get('/n')).toBe('200 3');
});

test('does not delay another route, another session, or a request without one', async () => {
  const get = await start();
  const first = get('/add');
  await entered(1);
  expect(await get('/n')).toBe('200 0');
  const stranger = get('/throw', { headers: {} });
  await entered(2);
  letGo();
  letGo();
  expect([await first, await stranger]).toEqual(['200 1', '500 on purpose']);
});

test('lets the next request in, with the changes, when the handler throws', async () => {
  const get = await start();
  const responses = [get('/throw'), get('/throw')];
  await entered(1);
  letGo();
  await entered(1);
  letGo();
  expect(await Promise.all(responses)).toEqual(['500 on purpose', '500 on purpose']);
  expect(await get('/n')).toBe('200 50');
});

test('lets the next request in when a stream has begun', async () => {
  const get = await start();
  const responses = [get('/stream'), get('/stream')];
  await entered(2);
  letGo();
  letGo();
  expect(await Promise.all(responses)).toEqual(['200 begun ended', '200 begun ended']);
});

test('lets the others in one at a time when clients leave while they wait or run', async () => {
  const get = await start();
  const [working, waiting] = [new AbortController(), new AbortController()];
  const cookie = { signal: working.signal };
  const left = [get('/add', cookie).catch(() => 'left')];
  await entered(1);
  left.push(get('/add', { signal: waiting.signal }).catch(() => 'left'));
  const last = get('/add');
  working.abort();
  waiting.abort();
  expect(await Promise.all(left)).toEqual(['left', 'left']);
  expect(await get('/n')).toBe('200 0');
  expect(inside).toHaveLength(1);
  letGo();
  await entered(1);
  letGo();
  expect(await last).toBe('200 2');
});

test('releases the lock after a while when the client had left and the handler never ends', async () => {
  const ask = await start();
  await ask('/begin');
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    const leaving = new AbortController();
    const left = ask('/endless', { signal: leaving.signal }).catch(() => 'left');
    while (inside.length === 0) await new Promise((resolve) => setImmediate(resolve));
    leaving.abort();
    expect(await left).toBe('left');
    while (inside.length === 1) await new Promise((resolve) => setImmediate(resolve));
    vi.advanceTimersByTime(lingerMs);
  } finally {
    vi.useRealTimers();
  }
  expect(await ask('/behind')).toBe('200 in');
});

test('refuses a request that has waited too long with 503, and never runs its handler', async () => {
  const get = await start();
  const first = get('/add');
  await entered(1);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const timers = vi.spyOn(globalThis, 'setTimeout');
  const late = get('/add');
  try {
    while (!timers.mock.calls.some(([, ms]) => ms === waitMsDefault)) await new Promise(setImmediate);
    vi.advanceTimersByTime(waitMsDefault);
  } finally {
    timers.mockRestore();
    vi.useRealTimers();
  }
  expect(await late).toBe('503 LIMPET_ROUTE_LOCKED');
  letGo();
  expect(await first).toBe('200 1');
  expect(inside).toEqual([]);
});

test('refuses more waiters than the limit with 503, and serves the others', async () => {
  const get = await start();
  // On a slow machine, the last of so many waiters would reach the lock's time limit.
  const setTimer = setTimeout;
  vi.stubGlobal('setTimeout', (act: () => void, ms?: number, ...args: []) =>
    setTimer(act, ms === waitMsDefault ? 2 * timeouts.timeout : ms, ...args),
  );
  const responses = [get('/add')];
  await entered(1);
  const refused = vi.fn();
  for (let more = waitersMax + 3; more > 0; more -= 1) {
    const response = get('/add');
    void response.then(refused);
    responses.push(response);
  }
  await vi.waitFor(
    () => expect(refused.mock.calls).toEqual([1, 2, 3].map(() => ['503 LIMPET_ROUTE_LOCKED'])),
    timeouts,
  );
  const pump = setInterval(letGo, 1);
  const given = await Promise.all(responses);
  clearInterval(pump);
  expect(given.filter((response) => response.startsWith('200'))).toHaveLength(waitersMax + 1);
  expect(await get('/n')).toBe(`200 ${waitersMax + 1}`);
});

test('gives a request that has waited too long an error that is logged as one line', async () => {
  const setTimer = setTimeout;
  vi.stubGlobal('setTimeout', (act: () => void, ms?: number, ...args: []) =>
    setTimer(act, ms === waitMsDefault ? 1 : ms, ...args),
  );
  const app = express().use(session());
  app.post('/', (req, res) => res.json(Object.assign(req.session, { n: 1 })));
  app.get('/', lock(), () => {});
  // Express 5 logs the error itself, and Express 4 its stack.
  app.use(((error, _req, res, _next) => void res.json([format(error), error.stack])) as express.ErrorRequestHandler);
  server = createServer(app).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const headers = { cookie: (await fetch(url, { method: 'POST' })).headers.get('set-cookie') ?? '' };
  const refused = await Promise.any([fetch(url, { headers }), fetch(url, { headers })]);
  const line = expect.stringMatching(/^LimpetError \[LIMPET_ROUTE_LOCKED\]: another request .*$/);
  expect(await refused.json()).toEqual([line, line]);
});

test('reports an error when session() is not mounted before it', async () => {
  const app = express();
  app.get('/', lock());
  app.use(((error, _req, res, _next) => void res.end(error.message)) as express.ErrorRequestHandler);
  server = createServer(app).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  expect(await response.text()).toContain('mount session() first');
});
