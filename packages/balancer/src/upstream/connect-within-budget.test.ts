import { expect, onTestFinished, test } from 'vitest';
import { get, raw, TestCluster } from '../../testing/harness.ts';

test('connections: all are taken, and read by undici: a request that waits gets the next one that is idle', async () => {
  const cluster = new TestCluster({ nodes: 2, welcome: { lane: 'careful' }, bounds: { connections: 2 } });
  onTestFinished(() => cluster.close());
  const port = await cluster.start((_, response) => void setTimeout(() => response.end('page'), 20));
  const responses = await Promise.all(Array.from({ length: 8 }, () => raw(port, get('/'))));
  expect(responses.map(({ body }) => body)).toEqual(responses.map(() => 'page'));
});
