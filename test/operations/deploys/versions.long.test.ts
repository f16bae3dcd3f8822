import { expect, test } from 'vitest';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { createUsers, startLoad, type User } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { killSupervisor, startAgain } from '../../support/reattachment.ts';
import { allAtHome, countOf, versionsSeen } from '../../support/versions.ts';

const harmless = { failedReads: 0, lost: 0, doubled: 0 };

test('a canary of 5 % keeps exactly its users among 1,000 through a kill and a deploy', async () => {
  const cluster = await startCluster({ nodes: 3 });
  await operate(cluster, 'canary', 'start', counterApp, '--share', '5', '--nodes', '2');
  const users = await createUsers(cluster.url, 1_000);
  const seen = await versionsSeen(cluster, users);
  // Five standard deviations.
  expect(countOf(seen, 'v2')).toBeGreaterThan(15);
  expect(countOf(seen, 'v2')).toBeLessThan(85);

  const canaries = users.filter((_, at) => seen[at] === 'v2');
  const load = startLoad([...canaries.slice(0, 10), ...users.filter((_, at) => seen[at] === 'v1').slice(0, 30)]);
  await cluster.kill('n4');
  expect(await versionsSeen(cluster, users)).toEqual(seen);
  await allAtHome(cluster);
  await operate(cluster, 'deploy', counterApp, '--over', '4s');
  expect(await versionsSeen(cluster, users)).toEqual(seen.map((name) => (name === 'v1' ? 'v3' : name)));
  expect(await load.end()).toMatchObject(harmless);

  const fresh = await versionsSeen(cluster, await createUsers(cluster.url, 1_000));
  expect(countOf(fresh, 'v2') + countOf(fresh, 'v3')).toBe(1_000);
  expect(countOf(fresh, 'v2')).toBeGreaterThan(15);
  expect(countOf(fresh, 'v2')).toBeLessThan(85);
});

test('200 moved users keep their node and their data when the supervisor and a node are killed', async () => {
  const cluster = await startCluster({ nodes: 4 });
  const users = await createUsers(cluster.url, 200);
  const links = new Map<string, string>();
  for (const node of ['n1', 'n2', 'n3', 'n4']) {
    const link = (await operate(cluster, 'canary', 'link', '--to', node)).trim();
    links.set(node, new URL(link).pathname);
  }
  const wanted = users.map((_, at) => `n${(at % 4) + 1}`);
  for (let from = 0; from < users.length; from += 25) {
    const some = users
      .slice(from, from + 25)
      .map(({ client }, at) => client.get(links.get(wanted[from + at] ?? '') ?? ''));
    expect((await Promise.all(some)).map(({ status }) => status)).toEqual(Array(25).fill(303));
  }
  expect(await nodesOf(users)).toEqual(wanted);

  await killSupervisor(cluster);
  const second = await startAgain(cluster);
  expect((await second.status()).exceptions).toBe(200);
  await second.kill('n2');
  const meanwhile = await nodesOf(users);
  const others = (names: readonly string[]) => names.filter((_, at) => wanted[at] !== 'n2');
  expect(others(meanwhile)).toEqual(others(wanted));
  await allAtHome(second);
  expect(await nodesOf(users)).toEqual(wanted);
});

/** Where each of them is; his counter says what it did. */
async function nodesOf(users: readonly User[]): Promise<readonly string[]> {
  const responses = [];
  for (let from = 0; from < users.length; from += 50) {
    const some = users.slice(from, from + 50).map(({ client }) => client.get('/api/counter'));
    responses.push(...(await Promise.all(some)));
  }
  const shown = responses.map((response) => response.json<{ node: string; count: number }>());
  expect(shown.map(({ count }) => count)).toEqual(Array(users.length).fill(1));
  return shown.map(({ node }) => node);
}
