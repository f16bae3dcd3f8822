import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { Agent, type IncomingMessage, type ServerResponse } from 'node:http';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { TestUpstream } from '../../../packages/balancer/testing/test-upstream.ts';
import type { PoolStatus } from '../../../packages/supervisor/src/upstreams/pool-status.ts';
import { Client, keptConnections } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { OpenApiCoverage } from '../../support/openapi.ts';
import { operate } from '../../support/operate.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';

const described = new OpenApiCoverage(new URL('../../../docs/openapi.json', import.meta.url));
const programs = new Map<string, TestUpstream>();

afterEach(async () => {
  for (const program of programs.values()) await program.die();
  programs.clear();
});

/** Has sessions of its own: whoever comes with the id of another program begins anew. Answers with its name. */
function sessionsOf(name: string): (request: IncomingMessage, response: ServerResponse) => void {
  const sessions = new Set<string>();
  return (request, response) => {
    const given = /SID=([^;]+)/.exec(request.headers.cookie ?? '')?.[1] ?? '';
    if (!sessions.has(given)) {
      const id = randomUUID();
      sessions.add(id);
      response.setHeader('Set-Cookie', `SID=${id}; Path=/`);
    }
    response.end(name);
  };
}

const isCanary = (name: string): boolean => name.startsWith('c');

/** Starts four programs, two of which run v2, and a cluster in front of them. `share` gives v2 another one while it runs. */
async function serve(stickiness: string) {
  for (const name of ['n1', 'n2', 'c1', 'c2'])
    programs.set(name, await new TestUpstream(name, sessionsOf(name)).listen());
  const upstream = Object.fromEntries(
    [...programs].map(([name, { plan }]) => [name, isCanary(name) ? `${plan.url};version=v2` : plan.url]),
  );
  const folder = temporaryFolder();
  const write = (v2: number): void => {
    const pools = { shop: { upstream, stickiness, versions: { shares: { v2 } } } };
    writeFileSync(join(folder, 'limpet.config.json'), JSON.stringify({ pools }));
  };
  write(5);
  const cluster = await startCluster({ app: null, folder, balancers: 2 });
  const share = async (percent: number): Promise<void> => {
    write(percent);
    await operate(cluster, 'reload');
  };
  return { cluster, share };
}

async function statusOf(cluster: SpawnedCluster): Promise<PoolStatus> {
  const response = await fetchAdmin(cluster.adminUrl, '/api/status');
  expect(described.check('GET /api/status', response)).toBeNull();
  return response.json<{ readonly pools: readonly [PoolStatus] }>().pools[0];
}

test.each([
  ['an inserted cookie', 'insert'],
  ['a learnt cookie', 'learn;cookie=SID'],
])(
  'a canary in a pool keeps its users by %s through a kill and the loss of its share, until it is recalled',
  async (_, stickiness) => {
    const { cluster, share } = await serve(stickiness);
    const way = keptConnections(new Agent({ keepAlive: true, maxSockets: 32 }));
    const usersOf = (count: number) => Array.from({ length: count }, () => new Client(cluster.url, way));
    const visit = async (user: Client): Promise<string> => (await user.get('/')).body;
    const visitAll = (all: readonly Client[]): Promise<readonly string[]> => Promise.all(all.map(visit));
    const users = usersOf(1_000);

    const homes = await visitAll(users);
    const drawn = homes.map(isCanary);
    // Each is drawn for himself: 50, give or take 7, and four times that at most.
    expect(Math.abs(drawn.filter(Boolean).length - 50)).toBeLessThan(28);
    expect(new Set(homes)).toEqual(new Set(programs.keys()));
    expect(await visitAll(users)).toEqual(homes);

    await programs.get('c1')?.die();
    const moved = homes.map((home) => (home === 'c1' ? 'c2' : home));
    expect(await visitAll(users)).toEqual(moved);
    await share(0);
    expect(await visitAll(users)).toEqual(moved);
    expect((await visitAll(usersOf(200))).filter(isCanary)).toEqual([]);

    const requests = 4 * drawn.filter(Boolean).length;
    const canary = await waitUntil(
      async () => (await statusOf(cluster)).versions.find((one) => one.name === 'v2' && one.requests === requests),
      { what: `${requests} requests of v2 in the status` },
    );
    expect(canary).toMatchObject({
      share: 0,
      upstreams: ['c1', 'c2'],
      errors: 0,
      latencyMs: { p50: expect.any(Number) },
    });

    expect(await operate(cluster, 'canary', 'recall', 'v2')).toContain('sends no requests to c1 c2');
    const recalled = await visitAll(users);
    expect(recalled.filter(isCanary)).toEqual([]);
    expect(await visitAll(users)).toEqual(recalled);
    way.close();
  },
);

test('a link takes only its own browser to a version or an upstream of a pool, and back', async () => {
  const { cluster, share } = await serve('insert');
  await share(0);
  const [tester, other] = [new Client(cluster.url), new Client(cluster.url)];
  const visit = async (user: Client): Promise<string> => (await user.get('/')).body;
  const follow = async (place: string): Promise<number> => {
    const url = (await operate(cluster, 'canary', 'link', '--to', place)).trim();
    return (await tester.get(new URL(url).pathname)).status;
  };
  const [home, elsewhere] = [await visit(tester), await visit(other)];
  expect([home, elsewhere].filter(isCanary)).toEqual([]);
  expect(await follow('shop/v2')).toBe(303);
  const there = await visit(tester);
  expect(isCanary(there)).toBe(true);
  const next = there === 'c1' ? 'c2' : 'c1';
  expect(await follow(`shop/${next}`)).toBe(303);
  expect([await visit(tester), await visit(tester), await visit(other)]).toEqual([next, next, elsewhere]);
  expect(await follow('home')).toBe(303);
  expect(await visit(tester)).toBe(home);

  await expect(operate(cluster, 'canary', 'link', '--to', 'shop/v3')).rejects.toThrow('there is no "shop/v3"');
  await expect(operate(cluster, 'canary', 'share', 'shop/v2', '7')).rejects.toThrow('in the configuration');
  await operate(cluster, 'canary', 'recall', 'shop/v2');
  expect(await follow('shop/v2')).toBe(503);
  expect(await visit(tester)).toBe(home);
});
