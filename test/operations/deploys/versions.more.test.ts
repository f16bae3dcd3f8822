import { expect, test } from 'vitest';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { countOf, versionsSeen } from '../../support/versions.ts';

const harmless = { failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] };

test('a canary under load keeps its share of new users, can be entered and left by a link, and is recalled without loss', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const old = await createUsers(cluster.url, 20);
  expect(await operate(cluster, 'canary', 'start', counterApp, '--share', '50')).toMatch(/v2 runs on n3 and gets 50 %/);
  const users = await createUsers(cluster.url, 60);
  expect(await versionsSeen(cluster, old)).toEqual(Array(20).fill('v1'));
  const seen = await versionsSeen(cluster, users);
  // Outside once in a million runs.
  expect(countOf(seen, 'v2')).toBeGreaterThan(10);
  expect(countOf(seen, 'v2')).toBeLessThan(50);

  const load = startLoad([...old, ...users]);
  await operate(cluster, 'canary', 'share', 'v2', '0');
  expect(await versionsSeen(cluster, users)).toEqual(seen);
  expect(await versionsSeen(cluster, await createUsers(cluster.url, 20))).toEqual(Array(20).fill('v1'));

  const [tester] = old;
  for (const [place, version] of [
    ['v2', 'v2'],
    ['home', 'v1'],
    ['n3', 'v2'],
  ] as const) {
    const link = (await operate(cluster, 'canary', 'link', '--to', place)).trim();
    const response = await tester?.client.get(new URL(link).pathname);
    expect([response?.status, response?.headers.location]).toEqual([303, '/']);
    expect(await versionsSeen(cluster, old.slice(0, 1))).toEqual([version]);
  }

  await operate(cluster, 'canary', 'recall', 'v2');
  expect(await versionsSeen(cluster, [...old, ...users])).toEqual(Array(80).fill('v1'));
  expect((await cluster.status()).versions.map(({ name, nodes }) => [name, nodes])).toEqual([['v1', ['n1', 'n2']]]);
  expect(await load.end()).toMatchObject(harmless);
  expect(load.otherFailures).toBe(0);
});
