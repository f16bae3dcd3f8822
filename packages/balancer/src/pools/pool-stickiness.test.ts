import { randomUUID } from 'node:crypto';
import type { PoolPlan } from '@limpet/config';
import { afterEach, expect, test } from 'vitest';
import { get, raw, spreadDraws, TestCluster, type TestClusterOptions, until } from '../../testing/harness.ts';
import { poolOf, TestUpstream } from '../../testing/test-upstream.ts';

const clusters: TestCluster[] = [];
const programs: TestUpstream[] = [];
afterEach(async () => {
  for (const cluster of clusters.splice(0)) await cluster.close();
  for (const program of programs.splice(0)) await program.die();
});

async function serve(plan: Partial<PoolPlan>, options: TestClusterOptions = {}): Promise<[number, TestCluster]> {
  const pools = [poolOf(programs, plan)];
  const cluster = new TestCluster({ nodes: 0, ...options, welcome: { pools, hasNodes: false, ...options.welcome } });
  clusters.push(cluster);
  return [await cluster.start(), cluster];
}

/** Upstreams that create a session for a request without one, and respond with their name and the session. */
async function runShops(): Promise<void> {
  let sessions = 0;
  for (const name of ['n1', 'n2', 'n3']) {
    const program = new TestUpstream(name, ({ headers }, response) => {
      const known = /\bsid=(\d+)/.exec(headers.cookie ?? '')?.[1];
      if (known === undefined) response.setHeader('Set-Cookie', [`sid=${++sessions}; Path=/; HttpOnly`, 'theme=dark']);
      response.end(name);
    });
    programs.push(await program.listen());
  }
}

const learn = { kind: 'learn', cookie: 'sid', header: null, idleMs: 60_000 } as const;
const sidOf = (head: string): string => /^Set-Cookie: (sid=\d+)/im.exec(head)?.[1] ?? '';

test('returns a user to the upstream that began the session, also through another balancer', async () => {
  await runShops();
  const [b1, cluster] = await serve({ stickiness: [learn] });
  const [b2, other] = await serve({ stickiness: [learn] });
  cluster.onTold = (message) => message.kind === 'pins' && other.tell({ kind: 'pins', pins: message.pins });
  for (let user = 0; user < 10; user++) {
    const first = await raw(b1, get('/'));
    const cookie = [`Cookie: theme=dark; ${sidOf(first.head)}`];
    expect((await raw(b1, get('/cart', cookie))).body).toBe(first.body);
    await until(() => cluster.told.filter(({ kind }) => kind === 'pins').length > user);
    // The link is ordered, so the probe's result proves that earlier messages have arrived.
    other.tell({ kind: 'probe', sequence: user });
    await other.until('probed', user + 1);
    expect((await raw(b2, get('/cart', cookie))).body).toBe(first.body);
  }
  const told = JSON.stringify(cluster.told.filter(({ kind }) => kind === 'pins'));
  expect(told).not.toContain('sid=');
});

test('asks the supervisor for an id that another balancer has just learned', async () => {
  await runShops();
  const welcome = { balancers: 2 };
  const [b1, cluster] = await serve({ stickiness: [learn] }, { welcome });
  const [b2, other] = await serve({ stickiness: [learn] }, { welcome });
  const learned = () => cluster.told.flatMap((message) => (message.kind === 'pins' ? message.pins : []));
  // The second balancer gets pins only when it asks.
  other.onTold = (message) => {
    if (message.kind === 'pins' && message.sync !== undefined) other.tell({ ...message, pins: learned() });
  };
  for (let user = 1; user <= 12; user++) {
    const { head, body } = await raw(b1, get('/'));
    await until(() => learned().length === user);
    expect((await raw(b2, get('/cart', [`Cookie: ${sidOf(head)}`]))).body).toBe(body);
  }
});

test('sends the requests of a socket.io connection without cookies to one upstream from two balancers', async () => {
  const opening = '/socket.io/?EIO=4&transport=polling';
  for (const name of ['n1', 'n2', 'n3']) {
    const program = new TestUpstream(name, ({ url }, response) => {
      response.end(url === opening ? `0{"sid":"${name}-${randomUUID()}","upgrades":[]}` : name);
    });
    programs.push(await program.listen());
  }
  const welcome = { balancers: 2 };
  const [b1, cluster] = await serve({ stickiness: [] }, { welcome });
  const [b2, other] = await serve({ stickiness: [] }, { welcome });
  cluster.onTold = (message) => message.kind === 'pins' && other.tell({ kind: 'pins', pins: message.pins });
  const homes = new Set<string>();
  for (let connection = 0; connection < spreadDraws; connection++) {
    const sid = /"sid":"([^"]+)"/.exec((await raw(b1, get(opening))).body)?.[1] ?? '';
    const home = sid.slice(0, 2);
    // Without a pause, so the pin may not have reached the other balancer yet.
    for (const port of [b2, b1, b2]) expect((await raw(port, get(`${opening}&sid=${sid}`))).body).toBe(home);
    homes.add(home);
  }
  expect(homes.size).toBe(3);
});

test('logs once from where, to where and why users have moved', async () => {
  await runShops();
  const lines: object[] = [];
  const note = (fields: object) => void lines.push(fields);
  const log = { debug: () => {}, warn: note, error: note };
  const [port, cluster] = await serve(
    { stickiness: [{ kind: 'hash', of: 'path', name: '' }], failback: true },
    { log },
  );
  const home = (await raw(port, get('/a'))).body;
  await programs.find(({ name }) => name === home)?.die();
  const moved = new Set<string>();
  for (let at = 0; at < 5; at++) moved.add((await raw(port, get('/a'))).body);
  expect(moved.size).toBe(1);
  const [to] = moved;
  expect(to).not.toBe(home);
  const failure = { request: expect.any(String), upstream: home, why: expect.stringMatching(/^connection /) };
  const isMove = (line: unknown): boolean => 'from' in Object(line);
  expect(lines.filter(isMove)).toEqual([{ pool: 'default', from: home, to, why: 'failed', by: 'hash', requests: 1 }]);
  expect(lines).toContainEqual(failure);
  const moves = () =>
    cluster.told
      .flatMap((message) => (message.kind === 'upstream-reports' ? message.reports : []))
      .map(({ name, moved }) => [name, moved]);
  await until(() => moves().reduce((sum, [, moved]) => sum + Number(moved), 0) === 5);
  expect(moves().filter(([name, moved]) => name !== home && moved !== 0)).toEqual([]);
});

test('sets a __Host- cookie when a trusted proxy reports TLS', async () => {
  await runShops();
  const insert = { kind: 'insert', cookie: 'pin', lifeMs: null, isSliding: false, sameSite: 'lax' } as const;
  const [port] = await serve({ stickiness: [insert] }, { welcome: { trustProxy: ['loopback'] } });
  const { head, body } = await raw(port, get('/', ['X-Forwarded-Proto: https']));
  const cookie = /^Set-Cookie: (__Host-pin=[^;]+); Path=\/; HttpOnly; Secure; SameSite=Lax\r?$/im.exec(head)?.[1] ?? '';
  expect(cookie).not.toBe('');
  const lines = ['X-Forwarded-Proto: https', `Cookie: ${cookie}`];
  for (let at = 0; at < 5; at++) expect((await raw(port, get('/', lines))).body).toBe(body);
});

test('keeps each user at the address that has the session when one name has three', async () => {
  await runShops();
  const [first] = programs;
  if (first === undefined) throw new Error('no program');
  const upstreams = [{ ...first.plan, name: 'shop' }];
  const [port, cluster] = await serve({ upstreams, stickiness: [learn] });
  const addresses = programs.map((program) => `127.0.0.1:${program.port}`);
  const state = { pool: 'default', name: 'shop', mode: 'serve', health: 'up', warmth: 1, places: null } as const;
  cluster.tell({ kind: 'upstreams', states: [{ ...state, addresses }] });
  cluster.tell({ kind: 'probe', sequence: 1 });
  await cluster.until('probed');
  const homes = new Set<string>();
  for (let user = 0; user < spreadDraws; user++) {
    const { head, body } = await raw(port, get('/', [`User-Agent: ${user}`]));
    for (let at = 0; at < 3; at++) expect((await raw(port, get('/', [`Cookie: ${sidOf(head)}`]))).body).toBe(body);
    homes.add(body);
  }
  expect(homes.size).toBe(3);
});

test('pins by the address or network that a trusted proxy reports, and ignores what others claim', async () => {
  await runShops();
  const ip = { kind: 'ip', idleMs: null, bits4: 32, bits6: 64 } as const;
  const homesOf = async (port: number, addresses: readonly string[]): Promise<readonly string[]> => {
    const responses = addresses.map((address) => raw(port, get('/', [`X-Forwarded-For: 8.8.8.8, ${address}`])));
    return (await Promise.all(responses)).map(({ body }) => body);
  };
  const clients = Array.from({ length: 20 }, (_, client) => `198.51.100.${client}`);
  const [trusting] = await serve({ stickiness: [ip] }, { welcome: { trustProxy: ['loopback'] } });
  const homes = await homesOf(trusting, clients);
  expect(new Set(homes).size).toBe(3);
  expect(await homesOf(trusting, clients)).toEqual(homes);
  const neighbours = ['2001:db8::1', '2001:db8::ffff:1', '2001:DB8:0:0:1::'];
  expect(new Set(await homesOf(trusting, neighbours)).size).toBe(1);
  const [wary] = await serve({ stickiness: [ip] });
  expect(new Set(await homesOf(wary, clients)).size).toBe(1);
});
