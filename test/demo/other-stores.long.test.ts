import { describe, expect, onTestFinished, test } from 'vitest';
import { hasProgram, startMemcached } from '../../packages/session/testing/server.ts';
import { ideas, run, startDemo } from '../support/docs/readme-ideas.ts';
import { useEveryPage, useEveryPageWith } from './demo-user.ts';

/* The demo with the stores for which the README's table of ideas has no row. */

const redis = ideas.find(({ command }) => command.includes('redis://'))?.command ?? expect.unreachable();
const memcached = redis.replace('redis://', 'memcached://');

describe('every page of the demo', () => {
  test('opens with --store memory', async () => {
    const cluster = await startDemo('npm start -- --store memory', 2);
    await useEveryPage(cluster, { survivesKill: false });
    await run(cluster, 'npm stop');
  });

  test.skipIf(!hasProgram('memcached'))('opens with its session in memcached', async () => {
    const server = await startMemcached();
    onTestFinished(() => server.stop());
    await useEveryPageWith(memcached, server.port);
  });
});
