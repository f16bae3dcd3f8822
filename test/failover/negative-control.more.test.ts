import { expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { waitUntil } from '../support/wait-until.ts';

test('the checker reports losses after a kill if sessions have no buddy', async () => {
  const cluster = await startCluster({ nodes: 2, flags: ['--store', 'memory'] });
  const load = startLoad(await createUsers(cluster.url, 60));
  await waitUntil(() => load.requests > 200, { what: 'the load' });
  await cluster.kill('n2');
  await cluster.settled();
  const tally = await load.end();
  expect(tally.lost).toBeGreaterThan(0);
  expect(tally.doubled).toBe(0);
});
