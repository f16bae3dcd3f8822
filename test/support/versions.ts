import type { SpawnedCluster } from './cluster.ts';
import type { User } from './load/load.ts';
import { statusEveryMs, waitUntil } from './wait-until.ts';

/** The version that each client sees now, in the order of the clients. */
export async function versionsSeen(cluster: SpawnedCluster, users: readonly User[]): Promise<readonly string[]> {
  const { versions } = await cluster.status();
  const seen: string[] = [];
  for (let from = 0; from < users.length; from += 50) {
    const some = users.slice(from, from + 50).map(async ({ client }) => {
      const { node } = (await client.get('/api/me')).json<{ node: string }>();
      return versions.find(({ nodes }) => nodes.includes(node))?.name ?? `the unknown ${node}`;
    });
    seen.push(...(await Promise.all(some)));
  }
  return seen;
}

/** Every node of every version alive, and the view settled. */
export const allAtHome = (cluster: SpawnedCluster): Promise<unknown> =>
  waitUntil(
    async () => {
      const { settled, nodes } = await cluster.status();
      return settled && nodes.every(({ health, mode }) => health === 'alive' && mode === 'ready');
    },
    { every: statusEveryMs },
  );

export const countOf = (names: readonly string[], name: string): number => names.filter((one) => one === name).length;
