import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { hasProgram, startMemcached, startRedis } from '../../packages/session/testing/server.ts';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';

const fileOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

/** Three versions of an app, each of a higher schema: v2 comes and is rolled back, then v3 comes. */
async function changeVersions(store: string): Promise<void> {
  const app = fileOf('../apps/cases/schema-app.mjs');
  const cluster = await startCluster({ app, nodes: 2, flags: ['--store', store] });
  const old = new Client(cluster.url);
  const fresh = new Client(cluster.url);
  const anew = new Client(cluster.url);
  expect((await old.post('/')).json()).toEqual({ schema: 1, clicks: 1 });
  await operate(cluster, 'canary', 'start', app, '--share', '100');
  for (const client of [fresh, anew]) expect((await client.post('/')).json()).toEqual({ schema: 2, clicks: 1 });

  await operate(cluster, 'canary', 'recall', 'v2');
  expect((await fresh.get('/')).json()).toEqual({ schema: 1, clicks: 0 });
  for (const clicks of [1, 2]) expect((await anew.post('/')).json()).toEqual({ schema: 1, clicks });
  expect((await old.post('/')).json()).toEqual({ schema: 1, clicks: 2 });

  await operate(cluster, 'canary', 'start', app, '--share', '0', '--name', 'v3');
  for (const client of [old, fresh]) {
    const { pathname } = new URL((await operate(cluster, 'canary', 'link', '--to', 'v3')).trim());
    await client.get(pathname);
  }
  expect((await old.post('/')).json()).toEqual({ schema: 3, clicks: 3 });
  expect((await fresh.post('/')).json()).toEqual({ schema: 3, clicks: 2 });
  for (const client of [old, fresh, anew]) client.close();
}

describe('a version with another schema', () => {
  const outcome = 'its users can start anew, and the next version has the sessions of those who only read';

  test.each(['buddy', 'memory', 'sealed'])(`schema: a version is rolled back, store %s: ${outcome}`, changeVersions);

  test.skipIf(!hasProgram('redis-server'))(`is rolled back with Redis: ${outcome}`, async () => {
    const redis = await startRedis();
    await changeVersions(`redis://127.0.0.1:${redis.port}`);
    await redis.stop();
  });

  test.skipIf(!hasProgram('memcached'))(`is rolled back with memcached: ${outcome}`, async () => {
    const memcached = await startMemcached();
    await changeVersions(`memcached://127.0.0.1:${memcached.port}`);
    await memcached.stop();
  });

  const ways = ['express-session', 'fastify', 'fastify-session', 'hono', 'koa', 'nest-express', 'nest-fastify', 'next'];

  test('a rollback signs out the users of a newer schema under every adapter, and they can sign in again', async () => {
    const cluster = await startCluster({ app: fileOf('../apps/sessions/all.mjs'), nodes: 2 });
    await operate(cluster, 'canary', 'start', fileOf('../apps/sessions/all-in-schema-2.mjs'), '--share', '100');
    const users = ways.map((way) => ({ client: new Client(cluster.url), headers: { 'x-app': way } }));
    const add = { method: 'POST', path: '/add/tea' };
    for (const { client, headers } of users) {
      await client.send('/login/mia', { method: 'POST', headers });
      expect((await client.send(add.path, { ...add, headers })).json()).toMatchObject({
        name: 'mia',
        cart: [['tea', 1]],
      });
    }
    await operate(cluster, 'canary', 'recall', 'v2');
    for (const { client, headers } of users) {
      expect((await client.send('/', { headers })).json()).toMatchObject({ name: null, cart: null });
      expect((await client.send('/login/tom', { method: 'POST', headers })).status).toBeLessThan(300);
      expect((await client.send(add.path, { ...add, headers })).json()).toMatchObject({
        name: 'tom',
        cart: [['tea', 1]],
      });
      client.close();
    }
  });
});
