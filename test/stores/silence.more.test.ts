import { afterEach, describe, expect, test } from 'vitest';
import {
  begin,
  openNode,
  read,
  until,
  write,
} from '../../packages/session/src/repository/repository-harness.test-suite.ts';
import { hasProgram, startMemcached, startRedis } from '../../packages/session/testing/server.ts';
import { startSlowLink } from '../../packages/session/testing/slow-link.ts';

const ends: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

describe.each([
  { store: 'redis', program: 'redis-server', start: () => startRedis() },
  { store: 'memcached', program: 'memcached', start: () => startMemcached() },
])('store $store', ({ store, program, start }) => {
  test.skipIf(!hasProgram(program))(
    'a connection is lost without a word, while others write: it is made anew',
    async () => {
      const server = await start();
      ends.push(() => server.stop());
      const link = await startSlowLink(server.port, 0);
      ends.push(() => link.stop());
      const node = await openNode(`${store}://127.0.0.1:${link.port}`, { timeoutMs: 500 });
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
    },
  );
});
