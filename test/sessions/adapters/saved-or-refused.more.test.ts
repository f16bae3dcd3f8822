import { fileURLToPath } from 'node:url';
import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startRedis, type TestServer } from '../../../packages/session/testing/server.ts';
import { Client } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';

const app = fileURLToPath(new URL('../../apps/sessions/values.mjs', import.meta.url));
const own = ['session', 'fastify', 'koa', 'koa3', 'hono'];
const foreign = ['express-session', 'fastify-session', 'unchanged-express', 'unchanged-genid', 'unchanged-fastify'];

/** A kind of value that the app knows, and its parts. */
type Recipe = readonly [kind: string, ...parts: Recipe[]];
const leaves = 'text number undefined function symbol bigint date buffer url error id large throwing deep'.split(' ');
const containers = 'object array named map proxy instance cycle'.split(' ');
const { recipe } = fc.letrec<{ recipe: Recipe }>((tie) => ({
  recipe: fc.oneof(
    { maxDepth: 2 },
    fc.tuple(fc.constantFrom(...leaves)),
    fc.tuple(fc.constantFrom(...containers), tie('recipe'), tie('recipe')),
  ),
}));

let redis: TestServer;
beforeAll(async () => {
  redis = await startRedis();
});
afterAll(async () => {
  endClusters();
  await redis.stop();
});

// Hono cuts the connection of a refused response, and the balancer then waits to see whether the worker has died.
describe.concurrent.each([
  ['the session log', [...own, ...foreign]],
  ['Redis', [...own, ...foreign]],
  ['sealed cookies', own],
] as const)('a value that is put into a session in %s', (store, adapters) => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    const place = { 'the session log': 'buddy', Redis: `redis://127.0.0.1:${redis.port}`, 'sealed cookies': 'sealed' };
    const flags = ['--store', place[store], '--session-bytes', '8K', '--session-warn-bytes', '8K'];
    cluster = await startClusterForFile({ app, nodes: store === 'the session log' ? 2 : 1, flags });
  });
  afterAll(() => cluster.stop());

  /** The status and body of the response to the change, and the body of the next response. */
  async function change(adapter: string, how: string, value: Recipe, isNew = false) {
    const user = new Client(cluster.url);
    try {
      if (!isNew) await user.get(`/${adapter}/?how=start`);
      const query = new URLSearchParams({ how, mark: 'changed', value: JSON.stringify(value) });
      const { status, body } = await user.get(`/${adapter}/?${query}`);
      return { status, body, next: (await user.get(`/${adapter}/`)).body };
    } finally {
      user.close();
    }
  }

  test.each(adapters)('is saved, or its response is refused: %s', async (adapter) => {
    const outcomes = new Set<boolean>();
    const ways = fc.constantFrom('assign', 'in place', 'save', 'stream');
    const property = fc.property(ways, recipe, fc.boolean(), async (how, value, isNew) => {
      const { status, body, next } = await change(adapter, how, value, isNew && how !== 'in place');
      outcomes.add(status === 200);
      if (status !== 200) expect(status).toBeGreaterThanOrEqual(500);
      // Whether it is still a Date is the subject of the next test.
      else expect(next.replace(/\w+$/, '')).toBe(body.replace(/\w+$/, ''));
    });
    const examples: [string, Recipe, boolean][] = [
      ['assign', ['text'], true],
      ['save', ['array', ['large'], ['large']], true],
      ['save', ['named', ['text'], ['function']], false],
      ['stream', ['deep'], false],
      ['stream', ['cycle', ['text']], false],
    ];
    await fc.assert(property, { numRuns: 40, examples });
    expect(outcomes.size).toBe(2);
    expect(cluster.events.filter(({ event }) => event === 'died')).toEqual([]);
  });

  if (store === 'sealed cookies') return;
  test("is not served by session() for an id in another cookie than the cluster's", async () => {
    const [user, victim] = [new Client(cluster.url), new Client(cluster.url)];
    await user.get('/session/?how=assign&mark=planted&value=["text"]');
    victim.cookies.set('other', `${user.cookies.get('JSESSIONID')}.${'A'.repeat(43)}`);
    expect((await user.get('/session/')).body).toContain('planted');
    expect((await victim.get('/session/')).body).not.toContain('planted');
  });

  test.each(foreign)('comes back as from a JSON store, and a Date as from the memory store: %s', async (adapter) => {
    const json = async (value: Recipe) => (await change(adapter, 'assign', value)).next;
    expect(await json(['id'])).toBe('changed {"value":"c0ffee"} false');
    expect(await json(['url'])).toBe('changed {"value":"http://shop.example/cart"} false');
    expect(await json(['instance', ['id']])).toBe('changed {"value":{"inner":"c0ffee"}} false');
    expect(await json(['proxy', ['text'], ['function']])).toBe('changed {"value":["ann",null]} false');
    expect(await json(['object', ['function'], ['undefined']])).toBe('changed {"value":{}} false');
    const isDate = adapter !== 'unchanged-express' && adapter !== 'unchanged-genid';
    expect(await json(['date'])).toBe(`changed {"value":"1970-01-01T00:00:00.000Z"} ${isDate}`);
  });
});
