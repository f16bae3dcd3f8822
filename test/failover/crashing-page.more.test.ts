import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  const app = fileURLToPath(new URL('../fixtures/faulty-app.mjs', import.meta.url));
  cluster = await startClusterForFile({ app, nodes: 4 });
});
afterAll(() => endClusters());

const deaths = () => cluster.events.filter(({ event }) => event === 'died').length;

test.each(['POST', 'GET'])(
  'a page that ends its node, asked for six times by %s while others are served: two nodes end, and only that page is refused',
  async (method) => {
    const before = deaths();
    let isOver = false;
    const others = Array.from({ length: 10 }, async () => {
      const client = new Client(cluster.url);
      const statuses = new Set<number>();
      while (!isOver) statuses.add((await client.get('/wait')).status);
      client.close();
      return [...statuses];
    });
    const user = new Client(cluster.url);
    await user.get('/count');
    const codes: unknown[] = [];
    for (let round = 0; round < 6; round += 1) codes.push((await user.send('/bug', { method })).json().code);
    expect(codes.slice(2)).toEqual(Array(4).fill('LIMPET_REFUSED'));
    expect((await user.get('/')).body).toBe('page');
    expect((await user.get('/count')).body).toBe('2');
    isOver = true;
    expect((await Promise.all(others)).flat().filter((status) => status !== 200)).toEqual([]);
    expect(deaths() - before).toBe(2);
    user.close();
    await cluster.settled();
  },
);
