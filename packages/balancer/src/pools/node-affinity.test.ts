import { randomUUID } from 'node:crypto';
import type { Welcome } from '@limpet/config';
import type { NodeId, Stickiness } from '@limpet/core';
import { afterEach, describe, expect, test } from 'vitest';
import {
  get,
  raw,
  spreadDraws,
  startNamed,
  TestCluster,
  type TestClusterOptions,
  until,
} from '../../testing/harness.ts';

const clusters: TestCluster[] = [];
afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster.close();
});

/** The extra response headers of the app for a request's path. */
type App = (path: string) => Readonly<Record<string, string>>;

/** Nodes that have none of Limpet's sessions, unless the path begins with `/limpet`, and answer with their name. */
async function serve(app: App = () => ({}), options: TestClusterOptions = {}): Promise<[number, TestCluster]> {
  const cluster = new TestCluster({ nodes: 3, ...options });
  clusters.push(cluster);
  const port = await startNamed(cluster, (name) => ({ url = '' }, response) => {
    if (!url.startsWith('/limpet')) response.setHeader('limpet-sessions', 'none');
    for (const [field, value] of Object.entries(app(url))) response.setHeader(field, value);
    response.end(name);
  });
  return [port, cluster];
}

const cookiesOf = (head: string): readonly string[] =>
  Array.from(head.matchAll(/^set-cookie: ([^;\r]+)/gim), ([, pair = '']) => pair);
const showing = (cookies: readonly string[]): readonly string[] => [`Cookie: ${cookies.join('; ')}`];

/** Nodes that answer requests with these lines. */
async function nodesOf(port: number, lines: readonly string[], path = '/', times = 8): Promise<readonly string[]> {
  const nodes = new Set<string>();
  for (let at = 0; at < times; at++) nodes.add((await raw(port, get(path, lines))).body);
  return [...nodes];
}

test("pins the users of an app without Limpet's sessions by a cookie, and spreads new ones", async () => {
  const [port] = await serve();
  const homes = new Set<string>();
  for (let user = 0; user < spreadDraws; user++) {
    const { head, body } = await raw(port, get('/'));
    const cookies = cookiesOf(head);
    expect(cookies).toEqual([expect.stringMatching(/^limpet-node=/)]);
    expect(await nodesOf(port, showing(cookies), '/', 3)).toEqual([body]);
    homes.add(body);
  }
  expect(homes.size).toBe(3);
});

test("pins by the app's own id, and sets no other cookie", async () => {
  const [port] = await serve((path) => (path === '/login' ? { 'Set-Cookie': `koa.sid=${randomUUID()}; Path=/` } : {}));
  for (let user = 0; user < 6; user++) {
    const { head, body } = await raw(port, get('/login'));
    const cookies = cookiesOf(head);
    expect(cookies).toEqual([expect.stringMatching(/^koa\.sid=/)]);
    expect(await nodesOf(port, showing(['theme=dark', ...cookies]))).toEqual([body]);
    expect(cookiesOf((await raw(port, get('/', showing(cookies)))).head)).toEqual([]);
  }
});

test("sets no cookie beside Limpet's sessions, which take precedence over other keys", async () => {
  const [port, cluster] = await serve((path) =>
    path === '/limpet/login' ? { 'Set-Cookie': `connect.sid=${randomUUID()}` } : {},
  );
  expect(cookiesOf((await raw(port, get('/limpet'))).head)).toEqual([]);
  const { head, body } = await raw(port, get('/limpet/login'));
  const cookies = cookiesOf(head);
  expect(cookies).toHaveLength(1);
  expect(await nodesOf(port, showing(cookies), '/limpet')).toEqual([body]);
  const home = cluster.view.ring.find((node) => node !== body) as NodeId;
  expect(await nodesOf(port, showing([...cookies, `JSESSIONID=${cluster.sessionAt(home)}`]), '/limpet')).toEqual([
    home,
  ]);
});

test('moves the users of a dead node once, and pins new users as before', async () => {
  const [port, cluster] = await serve();
  const { head, body } = await raw(port, get('/'));
  cluster.worker(body as NodeId).die();
  cluster.publishWithout([body as NodeId]);
  const moved = await raw(port, get('/', showing(cookiesOf(head))));
  expect(moved.body).not.toBe(body);
  const fresh = await raw(port, get('/'));
  const { view } = cluster;
  const back = { id: body as NodeId, incarnation: 2 };
  await cluster.addWorker(
    back.id,
    (request, response) => {
      response.setHeader('limpet-request', request.headers['limpet-request'] ?? '');
      response.end(back.id);
    },
    2,
  );
  const members = { ...structuredClone(view.members), [back.id]: back };
  cluster.publish({ ...view, number: view.number + 1, ring: [...view.ring, back.id], members });
  for (const one of [moved, fresh]) expect(await nodesOf(port, showing(cookiesOf(one.head)))).toEqual([one.body]);
});

test.each([
  ['while the others are away', 3, '/'],
  ['with a cookie of the app before the cluster is scaled', 1, '/login'],
])('keeps users at the only node when they arrive %s', async (_, nodes, path) => {
  const sealed = { 'Set-Cookie': `session=Fe26.2**${'9f8a'.repeat(50)}` };
  const [port, cluster] = await serve((url) => (url === '/login' ? sealed : {}), { nodes });
  await raw(port, get('/'));
  if (nodes > 1) cluster.publishWithout(cluster.view.ring.slice(1));
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  const { head } = await raw(port, get(path));
  const { view } = cluster;
  const joining = { id: 'n4' as NodeId, incarnation: 1 };
  await cluster.addWorker(joining.id, (request, response) => {
    response.setHeader('limpet-request', request.headers['limpet-request'] ?? '');
    response.end(joining.id);
  });
  const members = { ...structuredClone(view.members), [joining.id]: joining };
  cluster.publish({ ...view, number: view.number + 1, ring: [...view.ring, joining.id], members });
  expect(await nodesOf(port, showing(cookiesOf(head)), '/', 30)).toEqual(['n1']);
  expect(await nodesOf(port, [], '/', 40)).toContain('n4');
});

test("keeps the MCP sessions of an app that has Limpet's sessions, over both transports", async () => {
  const cluster = new TestCluster({ nodes: 3 });
  clusters.push(cluster);
  const port = await startNamed(cluster, (name) => ({ url }, response) => {
    if (url === '/initialize') response.setHeader('Mcp-Session-Id', `${name}-${randomUUID()}`);
    if (url !== '/sse') return void response.end(name);
    response.setHeader('Content-Type', 'text/event-stream').write('event: endpoint\n');
    response.end(`data: /messages?sessionId=${name}-${randomUUID()}\n\n`);
  });
  for (let client = 0; client < 6; client++) {
    const inHeader = /^mcp-session-id: (.*)$/im.exec((await raw(port, get('/initialize'))).head)?.[1] ?? '';
    expect(await nodesOf(port, [`Mcp-Session-Id: ${inHeader}`])).toEqual([inHeader.slice(0, 2)]);
    const inQuery = /sessionId=([\w-]+)/.exec((await raw(port, get('/sse'))).body)?.[1] ?? '';
    expect(await nodesOf(port, [], `/messages?sessionId=${inQuery}`)).toEqual([inQuery.slice(0, 2)]);
  }
});

test('sets no cookie with a single node, or in a response for shared caches', async () => {
  const [alone] = await serve(() => ({}), { nodes: 1 });
  expect(cookiesOf((await raw(alone, get('/'))).head)).toEqual([]);
  const [port] = await serve((path) => ({ 'Cache-Control': path.slice(1) }));
  for (const control of ['public', 'max-age=60', 's-maxage=9'])
    expect(cookiesOf((await raw(port, get(`/${control}`))).head)).toEqual([]);
  for (const control of ['max-age=60,private', 'max-age=0', 'no-store'])
    expect(cookiesOf((await raw(port, get(`/${control}`))).head)).toHaveLength(1);
});

const ways: readonly (readonly [string, Stickiness, readonly string[]])[] = [
  ['hash', { kind: 'hash', of: 'header', name: 'x-tenant' }, ['X-Tenant: a']],
  ['ip', { kind: 'ip', idleMs: 60_000, bits4: 32, bits6: 64 }, []],
  ['route', { kind: 'route', cookie: 'JSESSIONID', parameter: null, separator: '.' }, ['Cookie: JSESSIONID=1.n2']],
];

test.each(ways)('pins users to nodes by %s, as it does for upstreams', async (_, way, lines) => {
  const nodeStickiness = { stickiness: [way], failback: false };
  const [port] = await serve(() => ({}), { welcome: { nodeStickiness } });
  const nodes = await nodesOf(port, lines);
  expect(nodes).toHaveLength(1);
  if (way.kind === 'route') expect(nodes).toEqual(['n2']);
  expect(cookiesOf((await raw(port, get('/', lines))).head)).toEqual([]);
});

test('spreads all requests without stickiness, except those of one long-polling connection', async () => {
  const opened = '/socket.io/?EIO=4&transport=polling';
  const welcome: Partial<Welcome> = { nodeStickiness: { stickiness: [], failback: false } };
  const cluster = new TestCluster({ nodes: 3, welcome });
  clusters.push(cluster);
  const port = await startNamed(cluster, (name) => ({ url }, response) => {
    response.end(url === opened ? `0{"sid":"${name}-${randomUUID()}","upgrades":[]}` : name);
  });
  expect((await nodesOf(port, [], '/', 40)).length).toBe(3);
  for (let connection = 0; connection < 6; connection++) {
    const sid = /"sid":"([^"]+)"/.exec((await raw(port, get(opened))).body)?.[1] ?? '';
    expect(await nodesOf(port, [], `${opened}&sid=${sid}`)).toEqual([sid.slice(0, 2)]);
  }
});

test('keeps a pinned user at the node when another version starts, and sets no cookie for that version', async () => {
  const [port, cluster] = await serve();
  const { head, body } = await raw(port, get('/'));
  const versions = { header: null, cookie: null, main: 'v1', shares: { v2: 100 }, versionSlots: { v1: 0, v2: 1 } };
  const { id, incarnation } = { id: 'c1' as NodeId, incarnation: 1 };
  await cluster.addWorker(id, (request, response) => {
    response.setHeader('limpet-request', request.headers['limpet-request'] ?? '');
    response.end('c1');
  });
  const { view } = cluster;
  const members = { ...view.members, [id]: { id, incarnation, arm: 1 } };
  cluster.tell({ ...cluster.welcome, versions });
  cluster.publish({ ...view, number: view.number + 1, ring: [...view.ring, id], members });
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  const response = await raw(port, get('/', showing(cookiesOf(head))));
  expect([response.body, cookiesOf(response.head)]).toEqual([body, []]);
  expect((await raw(port, get('/'))).body).toBe('c1');
});

test('retries at the same node when a connection breaks while the node lives', async () => {
  let cuts = 0;
  const cluster = new TestCluster({ nodes: 3 });
  clusters.push(cluster);
  const port = await startNamed(cluster, (name) => ({ url }, response) => {
    response.setHeader('limpet-sessions', 'none');
    if (url === '/cut' && cuts++ === 0) response.destroy();
    else response.end(name);
  });
  const { head, body } = await raw(port, get('/'));
  expect((await raw(port, get('/cut', showing(cookiesOf(head))))).body).toBe(body);
  expect(cuts).toBe(2);
});

test('pins by its own cookie when all users get the same id-like value', async () => {
  const [port] = await serve(() => ({ 'Set-Cookie': 'build=9f8a7c6d5e4f3a2b1c0d' }));
  const users = await Promise.all(Array.from({ length: spreadDraws }, () => raw(port, get('/'))));
  expect(new Set(users.map(({ body }) => body)).size).toBeGreaterThan(1);
  for (const { head, body } of users) expect(await nodesOf(port, showing(cookiesOf(head)), '/', 3)).toEqual([body]);
});

test("sets its cookie after the app's token, and keeps that user at the node of the sign-in", async () => {
  const [port] = await serve((path) => (path === '/login' ? { 'Set-Cookie': 'token=eyJhbGci.eyJpZCI.c2ln' } : {}));
  const { head, body } = await raw(port, get('/login'));
  expect(cookiesOf(head).map((pair) => pair.split('=')[0])).toEqual(['token', 'limpet-node']);
  expect(await nodesOf(port, showing(cookiesOf(head)))).toEqual([body]);
});

describe('the parallel first calls of a client', () => {
  const program = ['User-Agent: k6'];

  /** Starts two nodes. The result sends requests one by one, and has them answered in their order once all have arrived. */
  async function start(welcome: Partial<Welcome> = {}, hasLimpetSessions = false) {
    const cluster = new TestCluster({ nodes: 2, welcome });
    clusters.push(cluster);
    const held: (() => void)[] = [];
    const port = await startNamed(cluster, (name) => ({ url = '' }, response) => {
      if (!hasLimpetSessions) response.setHeader('limpet-sessions', 'none');
      if (url === '/id') response.setHeader('Set-Cookie', `sid=${randomUUID()}`);
      held.push(() => response.end(name));
    });
    return async (paths: readonly string[], lines: readonly string[] = program) => {
      const calls: ReturnType<typeof raw>[] = [];
      for (const path of paths) {
        calls.push(raw(port, get(path, lines).replace('GET /post', 'POST /post')));
        await until(() => held.length === calls.length);
      }
      for (const call of calls) {
        held.shift()?.();
        await call;
      }
      return Promise.all(calls);
    };
  }

  test.each([
    { nodes: 1, what: 'a fresh cluster' },
    { nodes: 1, what: 'an app that sets no cookie', before: ['/'] },
    { nodes: 1, what: 'an app that has set a session id', before: ['/id'] },
    {
      nodes: 2,
      what: 'an app with --stickiness none',
      welcome: { nodeStickiness: { stickiness: [], failback: false } },
    },
    { nodes: 2, what: "an app with Limpet's sessions", before: ['/id'], hasLimpetSessions: true },
    {
      nodes: 1,
      what: 'a browser',
      before: ['/id'],
      hasLimpetSessions: true,
      lines: [...program, 'Accept-Language: en'],
    },
  ])('reach $nodes of two nodes for $what', async ({ nodes, before = [], welcome, hasLimpetSessions, lines }) => {
    const call = await start(welcome, hasLimpetSessions);
    await call(before);
    const responses = await call(Array(8).fill('/'), lines);
    expect(new Set(responses.map(({ body }) => body)).size).toBe(nodes);
  });

  test('leave a program at the node of its sign-in, whose response sets no cookie and is not the last', async () => {
    const call = await start();
    const responses = await call(['/post', '/post']);
    const jar = new Map(responses.flatMap(({ head }) => cookiesOf(head)).map((pair) => [pair.split('=')[0], pair]));
    const [next] = await call(['/'], [...program, ...showing([...jar.values()])]);
    expect([responses[1]?.body, next?.body]).toEqual([responses[0]?.body, responses[0]?.body]);
  });
});
