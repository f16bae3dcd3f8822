import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { CounterCheck } from '../support/load/checker.ts';

const app = fileURLToPath(new URL('../apps/saving.mjs', import.meta.url));

test('express-session: clicks through two kills: nothing acknowledged is lost, nothing doubled, every read answered', async () => {
  const cluster = await startCluster({ app, nodes: 3 });
  const checks = Array.from({ length: 12 }, () => new CounterCheck());
  let isOver = false;
  const users = checks.map(async (check) => {
    const client = new Client(cluster.url);
    while (!isOver) {
      check.wrote(await client.post('/small').catch(() => null));
      check.read(await client.get('/small').catch(() => null));
    }
    check.read(await client.get('/small'));
    client.close();
  });
  await cluster.kill('n1');
  await cluster.settled();
  await cluster.kill('n2');
  await cluster.settled();
  isOver = true;
  await Promise.all(users);
  for (const check of checks) expect(check).toMatchObject({ lost: 0, doubled: 0, failedReads: 0 });
  expect(checks.reduce((sum, { acknowledged }) => sum + acknowledged, 0)).toBeGreaterThan(100);
});
