import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { ask, isReplicated, startRedisCluster } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { startSlowLink } from '../../../packages/session/testing/slow-link.ts';
import { Client, type RequestOptions, type TestResponse } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { waitUntil } from '../../support/wait-until.ts';

/** A browser whose every request may come to another cluster, as behind a load balancer that knows nothing of sessions. */
class Hopper extends Client {
  readonly #urls: readonly string[];

  constructor(urls: readonly string[]) {
    super(urls[0] ?? '');
    this.#urls = urls;
  }

  /** A whole URL says where it goes. */
  override send(path: string, options?: RequestOptions): Promise<TestResponse> {
    const url = this.#urls[Math.floor(Math.random() * this.#urls.length)];
    return super.send(new URL(path, url).href, options);
  }
}

const secretFile = (): string => {
  const file = join(temporaryFolder(), 'secret');
  writeFileSync(file, 'one secret for both clusters, at least 32 characters\n', { mode: 0o600 });
  return file;
};

const safe = { failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] };

describe.skipIf(!hasProgram('redis-server'))('two clusters on one Redis', () => {
  const ends: (() => unknown)[] = [];
  afterEach(async () => {
    for (const end of ends.splice(0).reverse()) await end();
  });

  const startAt = (host: string, store: string, secret?: string): Promise<SpawnedCluster> => {
    const shared = secret === undefined ? [] : ['--secret-file', secret];
    return startCluster({ nodes: 2, flags: ['--host', host, ...shared], env: { LIMPET_STORE: store } });
  };

  test('show users who alternate between them their own writes, although one cluster hears of them late', async () => {
    const redis = await startRedis();
    ends.push(() => redis.stop());
    const link = await startSlowLink(redis.port, 30);
    ends.push(() => link.stop());
    const secret = secretFile();
    const near = await startAt('127.0.0.1', `redis://127.0.0.1:${redis.port}`, secret);
    const far = await startAt('127.0.0.2', `redis://127.0.0.1:${link.port}`, secret);
    const users = await createUsers('', 8, () => new Hopper([near.url, far.url]));
    const load = startLoad(users, Number.POSITIVE_INFINITY);
    await waitUntil(() => load.requests > 400, { what: 'the load to go on' });
    expect(await load.end()).toMatchObject(safe);
    expect(load.otherFailures).toBe(0);
  });

  test('lose nothing when nodes of both, and then one of three masters, are killed under load', async () => {
    const redis = await startRedisCluster();
    ends.push(() => redis.stop());
    const secret = secretFile();
    const clusters = [await startAt('127.0.0.1', redis.url, secret), await startAt('127.0.0.2', redis.url, secret)];
    const urls = clusters.map(({ url }) => url);
    const users = await createUsers('', 30, () => new Hopper(urls));
    const loaded = async (requests: number, meanwhile: () => Promise<unknown>): Promise<void> => {
      const load = startLoad(users);
      await waitUntil(() => load.requests > requests / 2, { what: 'the load to go on' });
      await meanwhile();
      const before = load.requests;
      await waitUntil(() => load.requests > before + requests / 2, { what: 'the load to go on' });
      expect(await load.end()).toMatchObject(safe);
      expect(load.otherFailures).toBe(0);
    };
    await loaded(1_000, () => Promise.all([clusters[0]?.kill('n1'), clusters[1]?.kill('n2')]));

    // What a master has acknowledged and not sent on dies with it: here it has been sent.
    const master = await redis.masterOf('any');
    await waitUntil(() => isReplicated(master), { what: 'the replica to have everything' });
    const replica = await redis.replicaOf(master);
    master.signal('SIGKILL');
    await waitUntil(async () => (await ask(replica, 'ROLE')).startsWith('master'), { what: 'the failover of Redis' });
    for (const { client } of users) {
      for (const url of urls) {
        await vi.waitFor(async () => expect(await client.get(`${url}/api/counter`)).toMatchObject({ status: 200 }));
      }
    }
    await loaded(300, () => Promise.resolve());
  });

  test('serve all parallel reads and changes of one attribute for an unchanged app behind round robin', async () => {
    const redis = await startRedis();
    ends.push(() => redis.stop());
    const app = fileURLToPath(new URL('../../apps/sessions/unchanged.cjs', import.meta.url));
    const flags = ['--secret-file', secretFile(), '--store', `redis://127.0.0.1:${redis.port}`];
    const clusters = await Promise.all([0, 1].map(() => startCluster({ app, nodes: 1, flags })));
    const urls = [...clusters, ...clusters].map(({ url }) => url);
    const user = new Client(urls[0] ?? '');
    let count = Number((await user.get('/rolling/count')).json().count);
    for (let round = 0; round < 20; round += 1) {
      const paths = urls.flatMap((url) => [`${url}/rolling/`, `${url}/rolling/count`]);
      const responses = await Promise.all(paths.map((path) => user.get(path)));
      expect(new Set(responses.map(({ status }) => status))).toEqual(new Set([200]));
      const seen: number[] = [];
      for (const url of urls) seen.push(Number((await user.get(`${url}/rolling/`)).json().count));
      expect(new Set(seen).size).toBe(1);
      expect(seen[0]).toBeGreaterThan(count);
      count = Math.max(...seen);
    }
  });

  test("do not accept each other's users if their secrets differ", async () => {
    const redis = await startRedis();
    ends.push(() => redis.stop());
    const store = `redis://127.0.0.1:${redis.port}`;
    const [one, other] = [await startAt('127.0.0.1', store), await startAt('127.0.0.2', store)];
    const client = new Client(one.url);
    for (const count of [1, 2]) expect((await client.post('/api/counter')).json()).toMatchObject({ count });
    expect((await client.get(`${other.url}/api/counter`)).json()).toMatchObject({ count: 0 });
    expect((await client.get('/api/counter')).json()).toMatchObject({ count: 2 });
    // It gets a session there, whose cookie takes the place of the first one.
    expect((await client.post(`${other.url}/api/counter`)).json()).toMatchObject({ count: 1 });
    expect((await client.get('/api/counter')).json()).toMatchObject({ count: 0 });
  });
});
