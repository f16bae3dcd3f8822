import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { spanOf } from '../support/wait-until.ts';

const [idleMs, absoluteMs] = [2_000, 5_000];

// That a session lives for as long as it should is tested with a clock of its own, in test/sessions/log/failover.test.ts.
test('serves no session past its idle limit or its absolute limit, also after a death', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--idle', `${idleMs}ms`, '--absolute', `${absoluteMs}ms`] });
  const [busy, idle] = [new Client(cluster.url), new Client(cluster.url)];
  const { node } = (await busy.post('/api/counter')).json();
  await idle.post('/api/counter');
  const createdAt = performance.now();
  const countOf = async (user: Client) => (await user.get('/api/counter')).json().count;
  await cluster.kill(String(node));
  // A takeover may grant a twentieth of the idle limit more.
  const idleCount = spanOf(1.25 * idleMs).then(() => countOf(idle));
  while (performance.now() - createdAt <= absoluteMs + 100) {
    await countOf(busy);
    await spanOf(250);
  }
  expect([await countOf(busy), await idleCount]).toEqual([0, 0]);
});
