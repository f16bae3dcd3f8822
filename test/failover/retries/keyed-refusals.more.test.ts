import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  const app = fileURLToPath(new URL('../../apps/sessions/orders.mjs', import.meta.url));
  cluster = await startClusterForFile({ app, nodes: 2 });
});
afterAll(() => endClusters());

/** Sends a form with each of these queries under one key, and returns the statuses. */
async function statusesOf(...queries: readonly string[]): Promise<readonly number[]> {
  const user = new Client(cluster.url);
  await user.post('/order?status=200&note=first');
  const statuses: number[] = [];
  for (const query of queries)
    statuses.push((await user.post(`/order?${query}`, '', { headers: { 'idempotency-key': 'order-1' } })).status);
  user.close();
  return statuses;
}

describe('a request with an Idempotency-Key that an app with express-session refuses', () => {
  test.each([10, 100_000])('reaches the app again until it succeeds, with a page of %i bytes', async (bytes) => {
    const queries = [503, 400, 201, 200].map((status) => `status=${status}&bytes=${bytes}`);
    expect(await statusesOf(...queries)).toEqual([503, 400, 201, 422]);
  });

  test('keeps its key if it has changed the session', async () => {
    expect(await statusesOf('status=500&note=paid', 'status=201')).toEqual([500, 422]);
  });
});
