import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { operate } from '../support/operate.ts';
import { readStatus } from '../support/status.ts';
import { spanOf } from '../support/wait-until.ts';

interface Moving {
  readonly node: string;
  readonly kind: string;
  readonly phase: string;
  readonly total: number;
  readonly left: number;
  readonly etaMs: number | null;
}

interface Seen {
  readonly at: number;
  readonly moving: Moving | null;
}

/** What the status says of the move under way, look by look, until `over`. */
async function watch(cluster: SpawnedCluster, over: Promise<unknown>): Promise<readonly Seen[]> {
  const seen: Seen[] = [];
  let isOver = false;
  void over.finally(() => {
    isOver = true;
  });
  while (!isOver) {
    const { moving } = (await readStatus(cluster.adminUrl)) as unknown as { moving: Moving | null };
    seen.push({ at: performance.now(), moving });
    await spanOf(50);
  }
  await over;
  return seen;
}

test('operations: 4 nodes become 6, then 3, under load: nothing fails, every node has its share of 6,000 sessions', async () => {
  const cluster = await startCluster();
  const users = await createUsers(cluster.url, 6_000);
  const load = startLoad(users.slice(0, 80));
  const shares = async (): Promise<readonly (readonly [string, number])[]> => {
    await spanOf(1_500); // The figures of the nodes are half a second old.
    return (await cluster.status()).nodes.map(({ id, sessions }) => [id, sessions.primary] as const);
  };
  for (const nodes of [6, 3]) {
    await operate(cluster, 'scale', String(nodes));
    const found = await shares();
    expect(found.map(([id]) => id)).toEqual(Array.from({ length: nodes }, (_, i) => `n${i + 1}`));
    for (const [id, count] of found) {
      expect(Math.abs(count / (6_000 / nodes) - 1), `${id} has ${count} of 6,000 on ${nodes} nodes`).toBeLessThan(0.2);
    }
    expect(found.reduce((sum, [, count]) => sum + count, 0)).toBe(6_000);
  }
  const tally = await load.end();
  expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
  expect(load.otherFailures).toBe(0);
  expect((await cluster.status()).lastDeaths).toEqual([]);
});

test('operations: a drain of one of four nodes with 20,000 sessions: what is left goes down from the node’s share, and never up', async () => {
  const cluster = await startCluster();
  for (let made = 0; made < 20_000; made += 500) {
    for (const { client } of await createUsers(cluster.url, 500)) client.close();
  }
  await spanOf(1_500);
  const seen = await watch(cluster, operate(cluster, 'drain', 'n2'));
  const left = seen.flatMap(({ moving }) => moving?.left ?? []);
  expect(left[0]).toBeGreaterThan(4_500);
  expect(left.at(-1)).toBeLessThan(left[0] ?? 0);
  expect(left).toEqual(left.toSorted((a, b) => b - a));
});
