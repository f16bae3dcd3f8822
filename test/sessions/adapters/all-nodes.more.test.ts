import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { forTest, urlOf } from '../stores/servers.ts';

const app = fileURLToPath(new URL('../../apps/sessions/listed.mjs', import.meta.url));

test.each(['the session log', 'Redis'])(
  'the store of limpet() lists, counts and clears all nodes in %s',
  async (kind) => {
    const store = kind === 'Redis' ? urlOf(await forTest(startRedis())) : 'buddy';
    const cluster = await startCluster({ app, nodes: 2, flags: ['--store', store, '--adopt-sessions', 'off'] });
    const users: Client[] = [];
    for (const nodes = new Set<string>(); nodes.size < 2;) {
      const user = new Client(cluster.url);
      nodes.add((await user.get(`/in?user=u${users.length}`)).body);
      users.push(user);
    }
    const [caller] = users as [Client];
    expect((await caller.get('/all')).body).toBe(String(users.map((_, at) => `u${at}`).sort()));
    expect((await caller.get('/length')).body).toBe(String(users.length));
    expect((await caller.get('/clear')).body).toBe('cleared');
    for (const user of users) expect((await user.get('/me')).body).toBe('nobody');
    expect((await caller.get('/length')).body).toBe('0');
  },
);

test('an adopted store on two nodes takes an import whose turn outlasts the deadline, and counts and clears it', async () => {
  const cluster = await startCluster({ app, nodes: 2, env: { ADOPTED: '1' }, flags: ['--deadline', '3s'] });
  const owner = new Client(cluster.url);
  expect((await owner.get('/import?count=6000&ms=3200')).body).toBe('6000');
  expect([(await owner.get('/clear')).body, (await owner.get('/length')).body]).toEqual(['cleared', '0']);
});

test.each([
  ['the store of limpet()', {}],
  ['an adopted store', { ADOPTED: '1' }],
])('%s fails to list, count and clear with memcached', async (_, env) => {
  const { port } = await forTest(startMemcached());
  const cluster = await startCluster({ app, nodes: 1, env, flags: ['--store', `memcached://127.0.0.1:${port}`] });
  const user = new Client(cluster.url);
  await user.get('/in?user=ann');
  for (const path of ['/all', '/length', '/clear']) expect((await user.get(path)).body).toBe('LIMPET_STORE_CANNOT');
});
