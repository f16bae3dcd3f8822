import { describe, expect, onTestFinished, test } from 'vitest';
import { hasProgram, startMemcached } from '../../packages/session/testing/server.ts';
import { ideas, run, startDemo } from '../support/docs/readme-ideas.ts';
import { findNode, open, signIn, useEveryPage, useEveryPageWith } from './demo-user.ts';

/* The demo with the stores for which the README's table of ideas has no row. */

const redis = ideas.find(({ command }) => command.includes('redis://'))?.command ?? expect.unreachable();
const memcached = redis.replace('redis://', 'memcached://');

describe('every page of the demo', () => {
  test('opens with --store memory, and says that a kill signs the user out', async () => {
    const cluster = await startDemo('npm start -- --store memory', 2);
    await useEveryPage(cluster, { survivesKill: false });
    const user = await signIn(cluster);
    expect(await open(user, '/overview')).toContain('killing the node signs you out');
    await cluster.kill(await findNode(user));
    expect((await user.get('/api/me')).status).toBe(401);
    await run(cluster, 'npm stop');
  });

  test.skipIf(!hasProgram('memcached'))('opens with its session in memcached', async () => {
    const server = await startMemcached();
    onTestFinished(() => server.stop());
    await useEveryPageWith(memcached, server.port);
  });
});
