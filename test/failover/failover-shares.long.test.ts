import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { totalsOf } from '../support/load/checker.ts';
import { createUsers, readOnce, type User } from '../support/load/load.ts';
import { waitUntil } from '../support/wait-until.ts';

/** Asks every user's node; how many sessions each node answered for. */
async function whereTheyAre(users: readonly User[]): Promise<ReadonlyMap<User, string>> {
  const where = new Map<User, string>();
  for (let from = 0; from < users.length; from += 50) {
    await Promise.all(
      users.slice(from, from + 50).map(async (user) => {
        where.set(user, String((await user.client.get('/api/me')).json().node));
      }),
    );
  }
  return where;
}

const countOf = (where: Iterable<string>, node: string): number => [...where].filter((at) => at === node).length;

test('the survivors share the users of a killed node and give them back, with four nodes and 3,600 sessions', async () => {
  const hold = join(temporaryFolder(), 'hold');
  const cluster = await startCluster({ env: { HOLD_FILE: hold } });
  // With so many users, each bound below is five standard deviations.
  const users = await createUsers(cluster.url, 3_600);
  const before = await whereTheyAre(users);

  writeFileSync(hold, 'n2');
  await cluster.kill('n2');
  const during = await whereTheyAre(users);
  const orphans = users.filter((user) => before.get(user) === 'n2');
  for (const survivor of ['n1', 'n3', 'n4']) {
    const taken = orphans.filter((user) => during.get(user) === survivor).length / orphans.length;
    expect(taken, `${survivor} took`).toBeGreaterThan(0.25);
    expect(taken, `${survivor} took`).toBeLessThan(0.42);
  }
  const stayed = users.filter((user) => before.get(user) !== 'n2');
  expect(stayed.filter((user) => during.get(user) !== before.get(user))).toEqual([]);

  rmSync(hold);
  await cluster.settled();
  const after = [...(await whereTheyAre(users)).values()];
  for (const node of ['n1', 'n2', 'n3', 'n4']) {
    const share = countOf(after, node) / users.length;
    expect(Math.abs(share - 0.25), `${node} has ${share}`).toBeLessThan(0.04);
  }
  for (let from = 0; from < users.length; from += 50) await Promise.all(users.slice(from, from + 50).map(readOnce));
  expect(totalsOf(users.map(({ check }) => check))).toMatchObject({ acknowledged: 3_600, failedReads: 0, lost: 0 });
  const counted = await waitUntil(
    async () => {
      const { nodes } = await cluster.status();
      const sum = nodes.reduce((total, { sessions }) => total + sessions.primary, 0);
      return sum === 3_600 ? nodes : null;
    },
    { what: 'status to count 3,600 sessions' },
  );
  expect(counted?.map(({ id, sessions }) => [id, sessions.primary])).toEqual(
    ['n1', 'n2', 'n3', 'n4'].map((node) => [node, countOf(after, node)]),
  );
});
