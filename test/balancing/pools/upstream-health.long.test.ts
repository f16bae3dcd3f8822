import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { TestUpstream } from '../../../packages/balancer/testing/test-upstream.ts';
import type { PoolStatus } from '../../../packages/supervisor/src/upstreams/pool-status.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

const programs: TestUpstream[] = [];

afterEach(async () => {
  for (const program of programs.splice(0)) await program.die();
});

async function startPrograms(): Promise<readonly string[]> {
  for (const name of ['n1', 'n2']) programs.push(await new TestUpstream(name).listen());
  return programs.map(({ plan }) => `${plan.name}=${plan.url}`);
}

/** A browser that keeps its cookie: who answers each of its requests. */
class Visitor {
  static #count = 0;
  #cookie = '';
  /** Several that look alike would be taken for one that sends its first requests together. */
  readonly #agent = `visitor ${Visitor.#count++}`;
  readonly #cluster: Pick<SpawnedCluster, 'url'>;

  constructor(cluster: Pick<SpawnedCluster, 'url'>) {
    this.#cluster = cluster;
  }

  async visit(): Promise<string> {
    const headers = { cookie: this.#cookie, 'user-agent': this.#agent, connection: 'close' };
    const response = await fetch(this.#cluster.url, { headers });
    this.#cookie = response.headers.getSetCookie()[0]?.split(';')[0] ?? this.#cookie;
    return response.ok ? response.text() : `status ${response.status}`;
  }
}

/** `n1 up serve, n2 down serve`, as `limpet status` tells it. */
async function look(cluster: SpawnedCluster): Promise<string> {
  const { pools } = (await cluster.status()) as unknown as { readonly pools: readonly PoolStatus[] };
  return pools.flatMap(({ upstreams }) => upstreams.map((one) => `${one.name} ${one.health} ${one.mode}`)).join(', ');
}

const until = (cluster: SpawnedCluster, wanted: string) =>
  waitUntil(async () => (await look(cluster)) === wanted, { what: wanted });

test('moves the users of a dead upstream for good without an error, and reports it in status, metrics and log', async () => {
  const flags = ['--health-check', '/;every=200ms', '--slow-start', '0'];
  const cluster = await startCluster({ upstreams: await startPrograms(), flags });
  const visitors = Array.from({ length: 26 }, () => new Visitor(cluster));
  const visitAll = (): Promise<readonly string[]> => Promise.all(visitors.map((visitor) => visitor.visit()));
  const homes = await visitAll();
  expect(await visitAll()).toEqual(homes);
  expect(new Set(homes)).toEqual(new Set(['n1', 'n2']));
  await programs[0]?.die();
  expect(await visitAll()).toEqual(visitors.map(() => 'n2'));
  await until(cluster, 'n1 down serve, n2 up serve');
  expect(await operate(cluster, 'status')).toContain('n1 is down: connection refused');
  const metrics = await (await fetch(`${cluster.adminUrl}/metrics`)).text();
  expect(metrics).toContain('limpet_upstream_up{pool="default",upstream="n1"} 0');
  await programs[0]?.listen();
  await until(cluster, 'n1 up serve, n2 up serve');
  expect(await visitAll()).toEqual(visitors.map(() => 'n2'));
  const changes = cluster.events.filter(({ event }) => event === 'upstream').map(({ change }) => change);
  expect(changes).toEqual(['down', 'up']);
});

test('a drain keeps present users and takes no new ones, outlives the supervisor, and moves all when its time is over', async () => {
  const upstreams = await startPrograms();
  const cluster = await startCluster({ upstreams });
  const visitors = Array.from({ length: 26 }, () => new Visitor(cluster));
  const homes = await Promise.all(visitors.map((visitor) => visitor.visit()));
  const user = visitors[homes.indexOf('n1')];
  const drained = operate(cluster, 'drain', 'n1', '--within', '1h').catch(() => null);
  await until(cluster, 'n1 up drain, n2 up serve');
  expect(await user?.visit()).toBe('n1');
  expect(await new Visitor(cluster).visit()).toBe('n2');

  cluster.supervisor.kill('SIGKILL');
  await cluster.ended();
  expect([await user?.visit(), await drained]).toEqual(['n1', null]);
  const next = await startCluster({ upstreams, folder: cluster.folder });
  expect(await look(next)).toBe('n1 up drain, n2 up serve');

  next.supervisor.kill('SIGKILL');
  await next.ended();
  // The hour is nearly over when the third supervisor starts.
  const file = join(cluster.runDir, 'drains.json');
  const [drain] = JSON.parse(readFileSync(file, 'utf8'));
  expect(drain.untilMs - drain.sinceMs).toBe(3_600_000);
  writeFileSync(file, JSON.stringify([{ ...drain, untilMs: Date.now() + 3_000 }]));
  const last = await startCluster({ upstreams, folder: cluster.folder });
  await until(last, 'n1 up off, n2 up serve');
  await waitUntil(async () => (await user?.visit()) === 'n2', { what: 'the last user to be moved' });
  expect(await operate(last, 'undrain', 'n1')).toContain('n1 is back in service');
  expect(await look(last)).toBe('n1 up serve, n2 up serve');
});

test('requests follow limpet weight, with a checked Unix socket and affinity by hash', async () => {
  programs.push(await new TestUpstream('web').onSocket(), await new TestUpstream('n2').listen());
  const upstreams = programs.map(({ plan }) => `${plan.name}=${plan.url}`);
  const cluster = await startCluster({ upstreams, flags: ['--health-check', '/', '--stickiness', 'hash;of=path'] });
  const used = async (): Promise<string> => {
    const asked = Array.from({ length: 30 }, async (_, at) => (await fetch(`${cluster.url}/${at}`)).text());
    return [...new Set(await Promise.all(asked))].sort().join(' ');
  };
  expect(await used()).toBe('n2 web');
  expect(await operate(cluster, 'weight', 'web', '0')).toContain('web has weight 0');
  await waitUntil(async () => (await used()) === 'n2', { what: 'only n2 serves' });
  expect(await operate(cluster, 'status')).toMatch(/^web +up +serve +0 .* unix:/m);
});
