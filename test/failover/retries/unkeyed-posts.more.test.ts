import { expect, test } from 'vitest';
import { startCluster } from '../../support/cluster.ts';
import { createUsers } from '../../support/load/load.ts';
import { sendThroughKills } from '../../support/load/transfers.ts';

test('POSTs without a key get a response, executed or unknown through 6 kills, and the count agrees with these outcomes', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const users = await createUsers(cluster.url, 20);
  const acknowledged = users.map(() => 1);
  const uncertain = users.map(() => 0);
  const outcomes = new Set<string>();
  const post = async (at: number): Promise<void> => {
    const response = await users[at]?.client.post('/api/counter');
    outcomes.add(`${response?.status} ${response?.outcome}`);
    // `executed`: it ran, so it must be in the count like an acknowledged one.
    const hasRun = response?.status === 200 || response?.outcome === 'executed';
    const tally = hasRun ? acknowledged : uncertain;
    tally[at] = (tally[at] ?? 0) + 1;
  };
  const nodeOf = async (at: number) => String((await users[at]?.client.get('/api/me'))?.json().node);
  await sendThroughKills(cluster, 6, nodeOf, async () => {
    for (let turn = 0; turn < 3; turn += 1) await Promise.all(users.map((_, at) => post(at)));
  });
  for (const outcome of outcomes) expect(['200 null', '502 unknown', '502 executed']).toContain(outcome);
  for (const [at, { client }] of users.entries()) {
    const { count } = (await client.get('/api/counter')).json();
    expect(count).toBeGreaterThanOrEqual(acknowledged[at] ?? 0);
    expect(count).toBeLessThanOrEqual((acknowledged[at] ?? 0) + (uncertain[at] ?? 0));
    client.close();
  }
  expect(acknowledged.reduce((sum, one) => sum + one, 0)).toBeGreaterThan(300);
});
