import type { ServerResponse } from 'node:http';
import { connect } from 'node:net';
import type { UpstreamState } from '@limpet/core';
import { afterEach, expect, test } from 'vitest';
import { get, raw, until } from '../../testing/harness.ts';
import { PoolRig } from '../../testing/pool-rig.ts';
import { poolOf } from '../../testing/test-upstream.ts';

const rig = new PoolRig();
afterEach(() => rig.close());

const post = (body: string): string => `${get('/', [`Content-Length: ${body.length}`], 'POST')}${body}`;
const insert = { kind: 'insert', cookie: 'pin', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
const pinOf = (head: string): string => /^Set-Cookie: (pin=[^;]+)/im.exec(head)?.[1] ?? '';

test("does not pass on an upstream's not-executed if another may have run the request", async () => {
  let attempts = 0;
  const start = (name: string) =>
    rig.run(name, (_, response) => {
      if (++attempts === 1) response.destroy();
      else response.writeHead(503, { 'Limpet-Outcome': 'not-executed', 'Content-Length': 0 }).end();
    });
  const [port] = await rig.serve([poolOf([await start('n1'), await start('n2')])]);
  expect((await raw(port, get('/'))).head).toContain('limpet-outcome: unknown');
});

test.each(['fast', 'careful'] as const)(
  'in the %s lane, an upstream gets X-Forwarded-* for the client and CDN-Loop, and only Limpet-Outcome comes back',
  async (lane) => {
    const n1 = await rig.run('n1', (_, response) => {
      response.setHeader('Limpet-Outcome', 'executed').setHeader('Limpet-Verdict', 'gone').setHeader('X-Own', '1');
      response.writeHead(421, { 'Content-Length': 5 }).end('hello');
    });
    const [port] = await rig.serve([poolOf([n1])], { welcome: { lane } });
    const claims = [
      'X-Forwarded-For: 8.8.8.8',
      'X-Forwarded-Proto: https',
      'X-Forwarded-Host: b',
      'X-Real-IP: 8.8.8.8',
    ];
    const lines = [...claims, 'Limpet-Session: x', 'Limpet_Request: y', 'X-Kept: z', 'Cookie: a=b'];
    const response = await raw(port, get('/shop?x=1', lines));
    expect(response).toMatchObject({ status: 421, body: 'hello' });
    expect(response.head).toContain('X-Own: 1');
    expect(response.head.toLowerCase().match(/limpet.*/g)).toEqual(['limpet-outcome: executed']);
    const { headers, rawHeaders, url } = n1.received[0] ?? { headers: {}, rawHeaders: [], url: '' };
    expect(url).toBe('/shop?x=1');
    expect(headers).toMatchObject({
      host: 'a.example',
      cookie: 'a=b',
      'x-kept': 'z',
      'x-forwarded-for': '127.0.0.1',
      'x-forwarded-proto': 'http',
      'x-forwarded-host': 'a.example',
    });
    expect(headers).not.toHaveProperty('x-real-ip');
    expect(headers).toMatchObject({ 'cdn-loop': expect.stringMatching(/^limpet-[0-9a-f]{8}$/) });
    expect(headers.via).toBeUndefined();
    expect(rawHeaders.filter((_, at) => at % 2 === 0 && /^limpet/i.test(rawHeaders[at] ?? ''))).toEqual([]);
  },
);

test('sends even a POST elsewhere when an upstream does not listen, and reports that upstream', async () => {
  const [n1, n2] = [await rig.run('n1'), await rig.run('n2')];
  const [port, cluster] = await rig.serve([poolOf([n1, n2])]);
  await n1.die();
  for (let at = 0; at < 10; at++)
    expect(await raw(port, post(`order ${at}`))).toMatchObject({ status: 200, body: 'n2' });
  expect(n2.received.map(({ body }) => body)).toEqual(Array.from({ length: 10 }, (_, at) => `order ${at}`));
  await until(() => cluster.told.some((message) => message.kind === 'upstream-reports'));
  const reports = cluster.told.flatMap((message) => (message.kind === 'upstream-reports' ? message.reports : []));
  expect(reports.find(({ name }) => name === 'n1')).toMatchObject({ pool: 'default', served: 0, errors: 0 });
  expect(reports.find(({ name }) => name === 'n1')?.refused).toBeGreaterThan(0);
});

test('responds with 503 and not-executed when no upstream listens', async () => {
  const n1 = await rig.run('n1');
  const [port] = await rig.serve([poolOf([n1])], { welcome: { deadlineMs: 300 } });
  await n1.die();
  const response = await raw(port, post('x'));
  expect(response.status).toBe(503);
  expect(response.head).toContain('limpet-outcome: not-executed');
  expect(response.head).toContain('Retry-After: 1');
});

test('retries a GET once when its connection breaks, and never a POST', async () => {
  let breaks = 0;
  const n1 = await rig.run('n1', (request, response) => {
    if (breaks > 0) request.socket.destroy();
    else response.end('n1');
    breaks -= 1;
  });
  const [port] = await rig.serve([poolOf([n1])]);
  breaks = 1;
  expect(await raw(port, get('/'))).toMatchObject({ status: 200, body: 'n1' });
  expect(n1.received).toHaveLength(2);
  breaks = 1;
  const response = await raw(port, post('order'));
  expect(response.status).toBe(502);
  expect(response.head).toContain('limpet-outcome: unknown');
  expect(n1.received).toHaveLength(3);
  breaks = 5;
  expect(await raw(port, get('/'))).toMatchObject({ status: 502 });
  expect(n1.received).toHaveLength(5);
});

test('retries on a new connection when all keep-alive connections break', async () => {
  const waiting: ServerResponse[] = [];
  const used = new WeakSet<object>();
  let port = 0;
  let other: Promise<unknown> | null = null;
  const n1 = await rig.run('n1', (request, response) => {
    if (used.has(request.socket)) {
      other ??= raw(port, get('/other'));
      request.socket.destroy();
      return;
    }
    used.add(request.socket);
    if (request.url === '/') {
      response.end('n1');
      return;
    }
    waiting.push(response);
    if (waiting.length === 5) for (const each of waiting.splice(0)) each.end('n1');
  });
  [port] = await rig.serve([poolOf([n1])]);
  await Promise.all(Array.from({ length: 5 }, () => raw(port, get('/together'))));
  expect(await raw(port, get('/'))).toMatchObject({ status: 200, body: 'n1' });
  await until(() => waiting.length === 1);
  waiting[0]?.end('n1');
  expect(await other).toMatchObject({ status: 200 });
});

test('serves a user of a dead upstream elsewhere, with a new cookie that keeps the user there', async () => {
  const all = [await rig.run('n1'), await rig.run('n2'), await rig.run('n3')];
  const [port] = await rig.serve([poolOf(all, { stickiness: [insert] })]);
  const first = await raw(port, get('/'));
  const cookie = pinOf(first.head);
  for (let at = 0; at < 5; at++) {
    const again = await raw(port, get('/', [`Cookie: ${cookie}`]));
    expect([again.body, pinOf(again.head)]).toEqual([first.body, '']);
  }
  await all.find(({ name }) => name === first.body)?.die();
  const moved = await raw(port, get('/', [`Cookie: ${cookie}`]));
  expect(moved.status).toBe(200);
  expect(moved.body).not.toBe(first.body);
  const next = pinOf(moved.head);
  expect(next).not.toBe('');
  for (let at = 0; at < 5; at++) expect((await raw(port, get('/', [`Cookie: ${next}`]))).body).toBe(moved.body);
});

test('streams a long chunked body and a long response completely', async () => {
  const piece = 'x'.repeat(50_000);
  const n1 = await rig.run('n1', (_, response) => {
    for (let at = 0; at < 10; at++) response.write(piece);
    response.end('end');
  });
  const [port] = await rig.serve([poolOf([n1])]);
  const body = new ReadableStream({
    start(controller) {
      for (let at = 0; at < 3; at++) controller.enqueue(Buffer.from(piece));
      controller.close();
    },
  });
  const upload: RequestInit & { readonly duplex: 'half' } = { method: 'POST', body, duplex: 'half' };
  const response = await fetch(`http://127.0.0.1:${port}/`, upload);
  expect(await response.text()).toBe(`${piece.repeat(10)}end`);
  expect(n1.received[0]?.body).toBe(piece.repeat(3));
});

test('sends all of a long body to the next upstream when the first does not listen', async () => {
  const [n1, n2] = [await rig.run('n1'), await rig.run('n2')];
  const [port] = await rig.serve([poolOf([n1, n2])]);
  await n1.die();
  const body = 'x'.repeat(200_000);
  for (let at = 0; at < 5; at++) expect((await raw(port, post(body))).body).toBe('n2');
  expect(n2.received.map((one) => one.body.length)).toEqual(Array(5).fill(body.length));
});

test('lets a removed upstream finish its requests, and keeps the connections to the others', async () => {
  const waiting: ServerResponse[] = [];
  const n1 = await rig.run('n1', (_, response) => waiting.push(response));
  const n2 = await rig.run('n2');
  let connections = 0;
  n2.server.on('connection', () => {
    connections += 1;
  });
  const plan = poolOf([n1, n2]);
  const [port, cluster] = await rig.serve([plan]);
  const early = [1, 2, 3, 4, 5, 6].map(() => raw(port, get('/')));
  await until(() => waiting.length + n2.received.length === 6 && waiting.length > 0 && n2.received.length > 0);
  const before = connections;
  cluster.tell({ ...cluster.welcome, pools: [poolOf([n2])] });
  await cluster.until('ready', 2);
  for (let at = 0; at < 5; at++) expect((await raw(port, get('/'))).body).toBe('n2');
  expect(connections).toBe(before);
  const left = waiting.length;
  for (const response of waiting) response.end('n1');
  expect((await Promise.all(early)).filter(({ body }) => body.includes('n1'))).toHaveLength(left);
});

test('chooses the pool by host and path, and responds with 404 if none matches', async () => {
  const [shop, admin] = [await rig.run('shop'), await rig.run('admin')];
  const [port] = await rig.serve([
    poolOf([shop], { name: 'shop', hosts: ['a.example'], paths: ['/shop'] }),
    poolOf([admin], { name: 'admin', hosts: ['a.example'], paths: ['/shop/admin'] }),
  ]);
  expect((await raw(port, get('/shop/cart'))).body).toBe('shop');
  expect((await raw(port, get('/shop/admin/users'))).body).toBe('admin');
  const none = await raw(port, get('/other'));
  expect(none.status).toBe(404);
  expect(none.body).toContain('LIMPET_NO_POOL');
});

test('sends to the nodes what no pool serves', async () => {
  const legacy = await rig.run('legacy');
  const [port] = await rig.serve([poolOf([legacy], { paths: ['/legacy'] })], { nodes: 1, welcome: { hasNodes: true } });
  expect((await raw(port, get('/legacy/x'))).body).toBe('legacy');
  expect((await raw(port, get('/'))).body).toBe('ok');
});

test('makes a request wait while its upstream is at the request limit', async () => {
  const waiting: ServerResponse[] = [];
  const n1 = await rig.run('n1', (_, response) => waiting.push(response));
  const [port, cluster] = await rig.serve([poolOf([n1])]);
  const state: UpstreamState = {
    pool: 'default',
    name: 'n1',
    mode: 'serve',
    health: 'up',
    warmth: 1,
    addresses: [`127.0.0.1:${n1.port}`],
    places: 2,
  };
  cluster.tell({ kind: 'upstreams', states: [state] });
  // The link is ordered, so the probe's result proves that earlier messages have arrived.
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  const responses = [1, 2, 3].map(() => raw(port, get('/')));
  await until(() => waiting.length === 2);
  await new Promise((resolve) => setImmediate(resolve));
  expect(waiting).toHaveLength(2);
  waiting[0]?.end('first');
  await until(() => waiting.length === 3);
  for (const response of waiting.slice(1)) response.end('later');
  expect((await Promise.all(responses)).map(({ status }) => status)).toEqual([200, 200, 200]);
});

test('gives the next permit to the second waiting request when the first has left', async () => {
  const running: ServerResponse[] = [];
  const n1 = await rig.run('n1', (_, response) => running.push(response));
  const [port, cluster] = await rig.serve([poolOf([n1])], { welcome: { deadlineMs: 600_000 } });
  const state = { pool: 'default', name: 'n1', mode: 'serve', health: 'up', warmth: 1 } as const;
  cluster.tell({ kind: 'upstreams', states: [{ ...state, addresses: [`127.0.0.1:${n1.port}`], places: 1 }] });
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  /** Once later requests have their responses, the earlier ones have been read. */
  const settle = async (): Promise<void> => {
    for (let time = 0; time < 3; time += 1) await raw(port, get('*'));
  };
  const first = raw(port, get('/1'));
  await until(() => running.length === 1);
  const leaving = connect(port, '127.0.0.1');
  leaving.write(get('/2'));
  await settle();
  const third = raw(port, get('/3'));
  await settle();
  leaving.resetAndDestroy();
  await settle();
  running[0]?.end('1');
  await until(() => running.length === 2);
  running[1]?.end('3');
  expect([(await first).body, (await third).body]).toEqual(['1', '3']);
  expect(n1.received.map(({ url }) => url)).toEqual(['/1', '/3']);
});

test('avoids an upstream that is down, tries them if all are, and responds with 503 if they are dead', async () => {
  const [n1, n2] = [await rig.run('n1'), await rig.run('n2')];
  const [port, cluster] = await rig.serve([poolOf([n1, n2])], { welcome: { healthPath: '/healthz' } });
  const tell = async (health: readonly UpstreamState['health'][], sequence: number): Promise<void> => {
    const states = [n1, n2].map(
      ({ name, port }, at): UpstreamState => ({
        pool: 'default',
        name,
        mode: 'serve',
        health: health[at] ?? 'up',
        warmth: 1,
        addresses: [`127.0.0.1:${port}`],
        places: null,
      }),
    );
    cluster.tell({ kind: 'upstreams', states });
    cluster.tell({ kind: 'probe', sequence });
    await cluster.until('probed', sequence);
  };
  await tell(['down', 'up'], 1);
  for (let at = 0; at < 10; at++) expect((await raw(port, get('/'))).body).toBe('n2');
  expect(n1.received).toHaveLength(0);
  expect((await raw(port, get('/healthz'))).status).toBe(200);
  await tell(['down', 'down'], 2);
  expect((await raw(port, get('/healthz'))).status).toBe(503);
  expect((await raw(port, get('/'))).status).toBe(200);
  await n1.die();
  for (let at = 0; at < 5; at++) expect((await raw(port, get('/'))).body).toBe('n2');
  await n2.die();
  expect((await raw(port, get('/'))).body).toContain('LIMPET_NO_NODE');
});
