import { afterEach, describe, expect, test } from 'vitest';
import { nextRequest } from '../../../packages/session/src/engine/engine-compliance.test-suite.ts';
import {
  begin,
  inputOf,
  openNode,
  read,
  until,
  write,
} from '../../../packages/session/src/repository/repository-harness.test-suite.ts';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { startSlowLink } from '../../../packages/session/testing/slow-link.ts';
import { forTest, openLogged, urlOf } from './servers.ts';

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

describe.each([
  { store: 'redis', program: 'redis-server', start: () => startRedis() },
  { store: 'memcached', program: 'memcached', start: () => startMemcached() },
])('store $store', ({ store, program, start }) => {
  test.skipIf(!hasProgram(program))('replaces a connection that is lost silently while others write', async () => {
    const server = await start();
    ends.push(() => server.stop());
    const link = await startSlowLink(server.port, 0);
    ends.push(() => link.stop());
    const node = await openNode(`${store}://127.0.0.1:${link.port}`, { timeoutMs: 3_000 });
    ends.push(() => node.stop());
    const isServed = (): Promise<boolean> =>
      begin(node, { n: 1 }).then(
        () => true,
        () => false,
      );
    await until(isServed, 'the server to be reached');
    const id = await begin(node, { n: 1 });
    link.lose();
    // New visitors go on coming, and what is written for them must not count as a sign of life.
    expect(await isServed()).toBe(false);
    await until(isServed, 'the new connection');
    expect(await read(node, id)).toEqual({ n: 1 });
    expect(await write(node, id, { n: 2 })).toBe('safe');
  });

  test.skipIf(!hasProgram(program))('a stop ends an unanswered write with an unknown outcome', async () => {
    const server = await forTest(start());
    const { node } = await openLogged(`${store}://127.0.0.1:${server.port}`, { timeoutMs: 3_600_000 });
    const request = nextRequest();
    const held = await node.open(await begin(node, { n: 1 }), request);
    if (held === null) throw new Error('no session');
    server.signal('SIGSTOP');
    ends.push(() => server.signal('SIGCONT'));
    const verdict = node.commit(held, request, inputOf({ n: 2 }));
    expect(await node.settle(0)).toBe(1);
    await node.stop();
    expect(await verdict).toEqual({ kind: 'unknown', why: 'deadline' });
  });
});

test.skipIf(!hasProgram('redis-server'))(
  'replaces a silent link to one master of a Cluster, and does not serve its ended sessions',
  async () => {
    const masters = [];
    for (const slots of [
      ['0', '8191'],
      ['8192', '16383'],
    ]) {
      const bus = String(await reservePort());
      const server = await forTest(startRedis(['--cluster-enabled', 'yes', '--cluster-port', bus]));
      const link = await forTest(startSlowLink(server.port, 0));
      await ask(server, 'CONFIG', 'SET', 'cluster-announce-port', String(link.port));
      await ask(server, 'CLUSTER', 'ADDSLOTSRANGE', ...slots);
      masters.push({ server, link, bus });
    }
    const [first, second] = masters;
    if (first === undefined || second === undefined) throw new Error('broken invariant: there are two masters');
    await ask(first.server, 'CLUSTER', 'MEET', '127.0.0.1', String(second.link.port), second.bus);
    for (const { server } of masters)
      await until(async () => (await ask(server, 'CLUSTER', 'INFO')).includes('state:ok'), 'the Cluster');
    const url = `${urlOf(first.link)}?cluster`;
    const { node, logged } = await openLogged(url, { timeoutMs: 30_000 });
    const ids = await Promise.all(Array.from({ length: 30 }, () => begin(node, { n: 1 })));
    await Promise.all(ids.map((id) => read(node, id)));
    second.link.lose();
    const { node: other } = await openLogged(url);
    await Promise.all(ids.map((id) => write(other, id, {}, { destroy: true })));
    expect(new Set(await Promise.all(ids.map((id) => read(node, id))))).toEqual(new Set([null]));
    await logged(/does not answer, so the (?:connection is|connections are) replaced/);
  },
);
