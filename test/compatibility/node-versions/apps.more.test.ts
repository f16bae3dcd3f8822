import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { type IncomingMessage, request } from 'node:http';
import { getPriority, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test } from 'vitest';
import { helperNiceness } from '../../../packages/system/src/thread-priority.ts';
import {
  drawRequest,
  type Response,
  serveApp,
  startApp,
  stopWorkers,
  viewOf,
  type Worker,
} from '../../support/single-worker/worker.ts';
import { waitUntil } from '../../support/wait-until.ts';

afterEach(stopWorkers);
afterAll(() => rmSync(bigFile, { force: true }));

const forwarded = {
  'x-forwarded-for': '203.0.113.7',
  'x-forwarded-proto': 'https',
  'x-forwarded-host': 'shop.example',
};
const everywhere = (port: number) => ({ address: '::', family: 'IPv6', port });
const here = (port: number) => ({ address: '127.0.0.1', family: 'IPv4', port });
const asClient = { ip: '203.0.113.7', protocol: 'https' };

describe('an unchanged app', () => {
  const apps: [name: string, file: string, expected: object][] = [
    [
      'node:http, ESM',
      'plain.mjs',
      { ip: '203.0.113.7', localPort: 8080, address: everywhere(8080), run: null, internal: [] },
    ],
    ['node:http, CommonJS', 'plain.cjs', { ip: '203.0.113.7', address: everywhere(3000), node: 'n1' }],
    ['Express 5', 'express5.mjs', { ...asClient, secure: true, address: everywhere(8080) }],
    ['Express 4', 'express4.cjs', { ...asClient, secure: true, address: { ...here(3000), address: '0.0.0.0' } }],
    ['Fastify', 'fastify.mjs', { ...asClient, node: 'n1' }],
    ['Koa', 'koa.mjs', { ...asClient, secure: true, address: everywhere(3000) }],
    ['Hono', 'hono.mjs', { ip: '203.0.113.7', forwarded: '203.0.113.7', address: everywhere(3000) }],
    ['TypeScript', 'typed.ts', { node: 'n1', address: everywhere(8080) }],
    ['listen(0)', 'zero.mjs', {}],
    ['listen({ port, host })', 'options.mjs', { address: here(3000) }],
    ['listen(port, host, callback)', 'host-callback.mjs', { address: here(3000) }],
  ];
  test.each(apps)('sees what it would see without Limpet: %s', async (_name, file, expected) => {
    const worker = await serveApp(file);
    const response = await worker.ask('/', { headers: forwarded });
    expect(response.status, response.body).toBe(200);
    expect(JSON.parse(response.body)).toMatchObject(expected);
    expect(response.headers['limpet-view']).toBe('1.1');
    expect(response.headers['keep-alive']).toBeUndefined();
  });

  test.each([[[]], [['--late']]])(
    'is reached if it opens a metrics port before the public port %s, and has its metrics on loopback',
    async (args) => {
      const worker = await serveApp('two-servers.mjs', { args });
      const found = await waitUntil(async () => {
        const { body } = await worker.ask('/');
        return body.startsWith('{') ? JSON.parse(body) : null;
      });
      expect(found).toMatchObject({ metrics: 'metrics', address: everywhere(8080) });
      expect(worker.output()).toContain(
        `limpet: port 9464 of the app is 127.0.0.1:${found.metricsPort} in this worker`,
      );
    },
  );

  test("passes neither the socket nor the worker's mark to a forked child or a thread that listens", async () => {
    const worker = await serveApp('family.mjs');
    const { fromChild, fromThread } = JSON.parse((await worker.ask('/')).body);
    for (const { port, run } of [fromChild, fromThread]) {
      expect(run).toBeNull();
      expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toBe('aside');
    }
  });
});

test.runIf(process.platform === 'linux')(
  'runs with V8’s helper threads at a lower priority than the event loop',
  async () => {
    const { child } = await serveApp('plain.mjs');
    const pid = child.pid ?? 0;
    const priorities = readdirSync(`/proc/${pid}/task`).map((thread) => [Number(thread), getPriority(Number(thread))]);
    const later = priorities.filter(([, niceness]) => niceness === helperNiceness);
    expect(priorities).toContainEqual([pid, getPriority()]);
    expect(later.length).toBeGreaterThanOrEqual(1);
  },
);

describe('an app that cannot work', () => {
  test.each([
    ['https', 'LIMPET_APP_TLS'],
    ['http2', 'LIMPET_APP_TLS'],
    ['cluster', 'LIMPET_APP_CLUSTER'],
    ['fork', 'LIMPET_APP_CLUSTER'],
  ])('(%s) ends with %s in its output and its death note', async (kind, code) => {
    const worker = await startApp('refused.mjs', { args: [kind] });
    expect(await worker.ended()).toEqual([1, null]);
    expect(worker.output()).toContain(code);
    expect(worker.deathNote()).toMatchObject({
      code: 1,
      running: [],
      error: expect.stringContaining(`${code}: the app`),
    });
  });
});

describe('a worker', () => {
  test('gives 400 to a request without an id, and hides it from the app', async () => {
    const worker = await serveApp('plain.mjs');
    const sent = request({ socketPath: join(worker.sockets, 'n1.1.http'), path: '/' }).end();
    const [res] = await once(sent, 'response');
    expect(res.statusCode).toBe(400);
    res.resume();
  });

  test('gives 421 with its view while it is not in the ring, and serves after a newer view', async () => {
    const joining = viewOf(1, { ring: [], leaving: ['n1' as never] });
    const worker = await serveApp('plain.mjs', { view: joining });
    expect(await worker.ask('/')).toMatchObject({ status: 421, headers: { 'limpet-view': '1.1' }, body: '' });
    const waiting = worker.ask('/', { internal: { view: '1.2' } });
    worker.tell({ kind: 'views', views: [viewOf(2)], deaths: [] });
    expect(await waiting).toMatchObject({ status: 200, headers: { 'limpet-view': '1.2' } });
  });

  test("gives 421 if the request's view has not come by the deadline", async () => {
    const worker = await serveApp('plain.mjs');
    const response = await worker.ask('/', { internal: { view: '1.9', deadline: '50' } });
    expect(response).toMatchObject({ status: 421, headers: { 'limpet-view': '1.1' } });
  });

  test('asks for a held body with 102', async () => {
    const worker = await startResponses();
    const id = drawRequest();
    const sent = request({
      socketPath: join(worker.sockets, 'n1.1.http'),
      path: '/echo',
      method: 'POST',
      headers: { host: 'a', 'content-length': 4, 'limpet-request': id, 'limpet-view': '1.1', 'limpet-admit': '1' },
    });
    sent.flushHeaders();
    const [information] = await once(sent, 'information');
    expect(information.statusCode).toBe(102);
    sent.end('body');
    const [res] = await once(sent, 'response');
    expect((await res.setEncoding('utf8').toArray()).join('')).toBe('body');
  });

  test('returns the first response to a retry that the log knows, without running the handler', async () => {
    const worker = await startResponses();
    const session = sessionOf(await worker.ask('/json'));
    const requestId = drawRequest();
    const first = await worker.ask('/created', { internal: { session, request: requestId }, method: 'POST' });
    const internal = { session, request: requestId, attempt: '2', prior: 'nothing' };
    const second = await worker.ask('/created', { internal, method: 'POST' });
    // Either its answer, or, where that was delivered already, the word that it ran.
    if (second.status === 201) expect(second.body).toBe(first.body);
    else expect(second).toMatchObject({ status: 502, headers: { 'limpet-verdict': 'executed' } });
    expect(JSON.parse((await worker.ask('/count', { internal: { session } })).body)).toMatchObject({ count: 2 });
  });

  test.each([
    ['POST', 'nothing', 502, 'unknown'],
    ['POST', 'head', 502, 'executed'],
    ['GET', 'nothing', 200, undefined],
    ['GET', 'head', 200, undefined],
  ])(
    'responds to a retried %s that the log does not know, after %s had come back, with %i %s',
    async (method, prior, status, verdict) => {
      const worker = await startResponses();
      const session = sessionOf(await worker.ask('/json'));
      const response = await worker.ask('/json', { method, internal: { session, attempt: '2', prior } });
      expect(response.status).toBe(status);
      expect(response.headers['limpet-verdict']).toBe(verdict);
    },
  );
});

const bigFile = join(tmpdir(), `limpet-big-${process.pid}`);
const startResponses = (): Promise<Worker> => serveApp('responses.mjs', { args: [bigFile] });
const sessionOf = (response: Response): string =>
  /JSESSIONID=([^;]+)/.exec(String(response.headers['set-cookie']))?.[1] ?? '';

test('completes every kind of response after a change of the session, and keeps the change', async () => {
  const worker = await startResponses();
  const session = sessionOf(await worker.ask('/json'));
  expect(session).toHaveLength(40);
  const big = 5 * 1024 * 1024;
  const kinds: readonly (readonly [string, number, number | string, string?])[] = [
    ['json', 200, '{"a":1}'],
    ['empty', 200, ''],
    ['buffer', 200, 'bytes'],
    ['writes', 200, 'abc'],
    ['redirect', 302, ''],
    ['created', 201, 'made'],
    ['error', 500, 'broken'],
    ['none', 204, ''],
    ['unchanged', 304, ''],
    ['hints', 200, 'hinted'],
    ['processing', 200, 'processed'],
    ['flush', 200, 'flushed'],
    ['late', 200, 'late'],
    ['pipe', 200, big],
    ['large', 200, big],
    ['latin', 200, 5],
    ['trailers', 200, 'body'],
    ['unframed', 200, 'unframed'],
    ['json', 200, '', 'HEAD'],
  ];
  let count = 1;
  for (const [kind, status, body, method] of kinds) {
    const response = await worker.ask(`/${kind}`, { internal: { session }, ...(method && { method }) });
    expect([kind, response.status]).toEqual([kind, status]);
    expect([kind, typeof body === 'number' ? response.body.length : response.body]).toEqual([kind, body]);
    count++;
    const { body: told } = await worker.ask('/count', { internal: { session } });
    expect([kind, JSON.parse(told).count]).toEqual([kind, count]);
  }
  expect(JSON.parse((await worker.ask('/count', { internal: { session } })).body).late).toBe(true);
});

/** The response to a request with a session, unread. */
async function openAt(worker: Worker, path: string): Promise<IncomingMessage> {
  const session = sessionOf(await worker.ask('/json'));
  const headers = { host: 'a', 'limpet-request': drawRequest(), 'limpet-view': '1.1', 'limpet-session': session };
  const [res] = await once(request({ socketPath: join(worker.sockets, 'n1.1.http'), path, headers }).end(), 'response');
  return res;
}

test('delivers an event while its stream is still open', async () => {
  const worker = await startResponses();
  const events = (await openAt(worker, '/events')).setEncoding('utf8')[Symbol.asyncIterator]();
  expect((await events.next()).value).toBe('data: first\n\n');
  await worker.ask('/go');
  expect((await events.next()).value).toBe('data: end\n\n');
});

test('keeps a download of 200 MB from getting far ahead of its slow reader', async () => {
  const worker = await startResponses();
  let [bytes, ahead] = [0, 0];
  for await (const piece of await openAt(worker, '/download')) {
    if (bytes % 2 ** 22 < piece.length) ahead = Math.max(ahead, Number((await worker.ask('/sent')).body) - bytes);
    bytes += piece.length;
  }
  expect(bytes).toBe(200 * 2 ** 20);
  expect(ahead).toBeGreaterThan(0);
  expect(ahead).toBeLessThan(20 * 2 ** 20);
});

test('echoes the request id in a 101, and passes later bytes untouched', async () => {
  const worker = await startResponses();
  const id = drawRequest();
  const headers = { host: 'a', connection: 'Upgrade', upgrade: 'echo', 'limpet-request': id, 'limpet-view': '1.1' };
  const sent = request({ socketPath: join(worker.sockets, 'n1.1.http'), path: '/free', headers }).end();
  const [res, socket] = await once(sent, 'upgrade');
  expect(res.headers).toMatchObject({ 'limpet-request': id, 'limpet-view': '1.1', upgrade: 'echo' });
  socket.write('HTTP/1.1 200 OK\r\nnot a head\r\n\r\n');
  const [echoed] = await once(socket, 'data');
  expect(echoed.toString()).toBe('HTTP/1.1 200 OK\r\nnot a head\r\n\r\n');
  socket.destroy();
});

describe('a worker at its end', () => {
  test('names the running requests in its death note after process.exit in a handler', async () => {
    const worker = await serveApp('ends.mjs');
    const hanging = drawRequest();
    const guilty = drawRequest();
    const hangs = worker.ask('/hang', { internal: { request: hanging }, agent: false }).catch(() => null);
    await waitUntil(() => worker.messages.some((message) => message.kind === 'stats' && message.inFlight === 1));
    const exits = worker.ask('/exit', { internal: { request: guilty }, agent: false }).catch(() => null);
    expect(await worker.ended()).toEqual([3, null]);
    expect(worker.deathNote()).toEqual({ running: [hanging, guilty], thrower: guilty, code: 3 });
    expect(await Promise.all([hangs, exits])).toEqual([null, null]);
  });

  test('has the first line of an uncaught error in its death note', async () => {
    const worker = await serveApp('ends.mjs');
    const request = drawRequest();
    await worker.ask('/throw', { internal: { request } }).catch(() => null);
    expect(await worker.ended()).toEqual([1, null]);
    expect(worker.deathNote()).toEqual({ running: [request], code: 1, error: 'TypeError: thrown on purpose' });
  });

  test('leaves no death note after SIGKILL', async () => {
    const worker = await serveApp('ends.mjs');
    worker.child.kill('SIGKILL');
    expect(await worker.ended()).toEqual([null, 'SIGKILL']);
    expect(worker.deathNote()).toBeNull();
  });

  test('finishes running requests at a stop, and exits with 0 and no death note', async () => {
    const worker = await serveApp('ends.mjs');
    const slow = worker.ask('/slow', { agent: false });
    await waitUntil(() => worker.messages.some((message) => message.kind === 'stats' && message.inFlight === 1));
    worker.tell({ kind: 'stop', graceMs: 5_000 });
    expect(await slow).toMatchObject({ status: 200, body: 'slow' });
    expect(await worker.ended()).toEqual([0, null]);
    expect(worker.deathNote()).toBeNull();
  });

  test('exits with 0 also when the grace period is over', async () => {
    const worker = await serveApp('ends.mjs');
    const hangs = worker.ask('/hang', { agent: false }).catch(() => null);
    await waitUntil(() => worker.messages.some((message) => message.kind === 'stats' && message.inFlight === 1));
    worker.tell({ kind: 'stop', graceMs: 50 });
    expect(await worker.ended()).toEqual([0, null]);
    expect(await hangs).toBeNull();
  });

  test('gives the app its SIGTERM after the requests', async () => {
    const worker = await serveApp('ends.mjs', { args: ['--sigterm'] });
    await worker.ask('/');
    worker.tell({ kind: 'stop', graceMs: 5_000 });
    expect(await worker.ended()).toEqual([0, null]);
    expect(worker.output()).toContain('the app ends');
  });

  test('ignores SIGTERM from outside while it has a supervisor', async () => {
    const worker = await serveApp('ends.mjs');
    worker.child.kill('SIGTERM');
    expect((await worker.ask('/')).body).toBe('ok');
  });
});
