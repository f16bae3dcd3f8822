import { describe, expect, test } from 'vitest';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { startSlowLink } from '../../../packages/session/testing/slow-link.ts';
import { startCluster } from '../../support/cluster.ts';
import { createUsers } from '../../support/load/load.ts';
import { forTest, openLogged, urlOf, writeClientModule } from './servers.ts';

describe.skipIf(!hasProgram('redis-server'))('redis rejects writes', () => {
  test('OOM and READONLY give 503 with the reason, also in log and status, while reads go on and nothing is saved later', async () => {
    const redis = await forTest(startRedis());
    const cluster = await startCluster({ nodes: 1, env: { LIMPET_STORE: urlOf(redis) } });
    const [user] = await createUsers(cluster.url, 1);
    if (user === undefined) throw new Error('no user');
    const counter = async () => (await user.client.get('/api/counter')).json();
    const before = await counter();
    for (const [reply, code, on, off] of [
      ['OOM', 'LIMPET_STORE_FULL', 'CONFIG SET maxmemory 1', 'CONFIG SET maxmemory 0'],
      ['READONLY', 'LIMPET_STORE_READ_ONLY', `REPLICAOF 127.0.0.1 ${redis.port}`, 'REPLICAOF NO ONE'],
    ] as const) {
      await ask(redis, ...on.split(' '));
      const response = await user.client.post('/api/counter');
      expect([response.status, response.outcome, response.body]).toEqual([503, 'full', expect.stringContaining(code)]);
      expect(await counter()).toEqual(before);
      await until(async () => JSON.stringify((await cluster.status()).repository).includes(reply), 'the status');
      await until(() => cluster.output().includes(reply), 'the log');
      await ask(redis, ...off.split(' '));
    }
    expect(await counter()).toEqual(before);
    expect((await user.client.post('/api/counter')).status).toBe(200);
    expect(cluster.output()).not.toContain('does not answer');
  });

  test('OOM also fails the requests that ran with the rejected change, as unknown if they have saved something', async () => {
    const redis = await forTest(startRedis());
    const { node } = await openLogged(urlOf(redis));
    const id = await begin(node, { n: 1 });
    const [reader, saver] = [nextRequest(), nextRequest()];
    const [held] = [await node.open(id, reader), await node.open(id, saver)];
    if (held === null) throw new Error('no session');
    await node.commit(held, saver, inputOf({ n: 2 }));
    await ask(redis, 'CONFIG', 'SET', 'maxmemory', '1');
    expect(await Promise.all([write(node, id, { n: 3 }), write(node, id, { m: 1 })])).toEqual(['rejected', 'rejected']);
    const renewed = node.create(node.mint(id), nextRequest());
    expect(await node.commit(renewed, nextRequest(), inputOf({ n: 4 }, { bury: id }))).toMatchObject({
      kind: 'rejected',
    });
    await ask(redis, 'CONFIG', 'SET', 'maxmemory', '0');
    expect(await node.safe(held, reader)).toEqual({ kind: 'rejected', why: 'store-full' });
    expect(await node.commit(held, saver, inputOf({}))).toMatchObject({ kind: 'unknown' });
    expect(await read(node, id)).toEqual({ n: 2 });
  });

  test('serve-from-memory serves through OOM, and writes when there is room', async () => {
    const redis = await forTest(startRedis(['--maxmemory', '1']));
    const { node } = await openLogged(urlOf(redis), { failureMode: 'serve-from-memory', timeoutMs: 3_600_000 });
    const id = await begin(node, { n: 1 });
    expect(await write(node, id, { n: 2 })).toBe('safe');
    await ask(redis, 'CONFIG', 'SET', 'maxmemory', '0');
    expect(await node.settle(10_000)).toBe(0);
    expect(await read((await openLogged(urlOf(redis))).node, id)).toEqual({ n: 2 });
  });

  test.each(['url', 'ioredis', 'redis'] as const)(
    'a write after READONLY goes to the new master at the same address: %s',
    async (kind) => {
      const [old, successor] = [await forTest(startRedis()), await forTest(startRedis())];
      const link = await forTest(startSlowLink(old.port, 0));
      const client =
        kind === 'redis' ? `library.createClient({ url: '${urlOf(link)}' })` : `new library('${urlOf(link)}')`;
      const { node } = await openLogged(kind === 'url' ? urlOf(link) : writeClientModule(old, kind, client));
      const id = await begin(node, { n: 1 });
      await ask(old, 'MIGRATE', '127.0.0.1', String(successor.port), node.record(id)?.name ?? '', '0', '60000', 'COPY');
      link.redirect(successor.port);
      await ask(old, 'REPLICAOF', '127.0.0.1', String(successor.port));
      expect(await write(node, id, { m: 1 })).toBe('safe');
      expect(await read((await openLogged(urlOf(successor))).node, id)).toEqual({ n: 1, m: 1 });
    },
  );

  test('a session is kept and written again if a demoted master resyncs from one without it', async () => {
    const [old, successor] = [await forTest(startRedis()), await forTest(startRedis(['--repl-diskless-sync', 'no']))];
    const { node } = await openLogged(urlOf(old));
    const id = await begin(node, { n: 1 });
    await ask(old, 'REPLICAOF', '127.0.0.1', String(successor.port));
    await until(async () => (await ask(old, 'INFO', 'replication')).includes('link_status:up'), 'the resync');
    expect(await write(node, id, {}, { destroy: true })).toBe('rejected');
    expect(await read(node, id)).toEqual({ n: 1 });
    await node.settle(10_000);
    await ask(old, 'REPLICAOF', 'NO', 'ONE');
    expect(await write(node, id, { m: 1 })).toBe('safe');
    expect(await read((await openLogged(urlOf(old))).node, id)).toEqual({ n: 1, m: 1 });
  });
});

test.skipIf(!hasProgram('memcached'))(
  'a full memcached rejects a write with the reason, and the session is unchanged',
  async () => {
    const { port } = await forTest(startMemcached(['-M', '-m', '2']));
    const { node, logged } = await openLogged(`memcached://127.0.0.1:${port}`);
    const id = await begin(node, { n: 1 });
    const large = { text: 'x'.repeat(200_000) };
    await expect(Promise.all(Array.from({ length: 30 }, () => begin(node, large)))).rejects.toThrow('rejected');
    expect(await write(node, id, large)).toBe('rejected');
    expect(await read(node, id)).toEqual({ n: 1 });
    await logged(/SERVER_ERROR out of memory/i);
  },
);
