import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/cases/instance-app.mjs', import.meta.url));

interface Seen {
  readonly node: string;
  readonly atStart: string;
  readonly now: string;
}

/** What each node that serves says. */
async function seenOf({ url }: SpawnedCluster): Promise<readonly Seen[]> {
  const seen = new Map<string, Seen>();
  for (let asked = 0; asked < 30; asked += 1) {
    const one = (await (await fetch(url)).json()) as Seen;
    seen.set(one.node, one);
  }
  return [...seen.values()].sort((one, other) => one.node.localeCompare(other.node));
}
const numbers = (cluster: SpawnedCluster, expected: readonly string[]): Promise<unknown> =>
  waitUntil(async () => {
    const seen = (await seenOf(cluster)).map(({ node, now }) => `${node} ${now}`);
    return JSON.stringify(seen) === JSON.stringify(expected);
  });

test('exactly one node has NODE_APP_INSTANCE 0 after a death, a drain, a canary and a deploy', async () => {
  const cluster = await startCluster({ app, nodes: 2 });
  await numbers(cluster, ['n1 0', 'n2 1']);
  await cluster.kill('n1');
  await cluster.settled();
  await numbers(cluster, ['n1 0', 'n2 1']);
  await operate(cluster, 'drain', 'n1');
  await numbers(cluster, ['n2 0']);
  await operate(cluster, 'undrain', 'n1');
  await numbers(cluster, ['n1 0', 'n2 1']);

  await operate(cluster, 'canary', 'start', app, '--share', '50', '--nodes', '1');
  await numbers(cluster, ['n1 0', 'n2 1', 'n3 2']);
  await operate(cluster, 'canary', 'recall', 'v2');
  await operate(cluster, 'deploy', app, '--over', '2s');
  // It has 0 from its first line on: what it begins at its start is begun there.
  const seen = await waitUntil(async () => {
    const all = await seenOf(cluster);
    return all.length === 2 && all.every(({ node }) => node !== 'n1' && node !== 'n2') ? all : undefined;
  });
  expect((seen ?? []).map(({ atStart, now }) => [atStart, now])).toEqual([
    ['0', '0'],
    ['1', '1'],
  ]);
});
