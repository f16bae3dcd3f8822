import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { Client, fetchOnce } from '../support/client.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/cases/faulty-app.mjs', import.meta.url));
let cluster: SpawnedCluster;

const deaths = () => cluster.events.filter(({ event }) => event === 'died').length;

describe('a page that always crashes', () => {
  beforeAll(async () => {
    cluster = await startClusterForFile({ app, nodes: 4 });
  });
  afterAll(() => endClusters());

  test.each(['POST', 'GET'])(
    'ends two nodes when it is requested six times by %s, and is then the only page that is refused',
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
});

const query = () => fetchOnce(`${cluster.url}/query`);
const outage = (): string => join(cluster.folder, 'database-is-away');

/** Resolves with the first refusal. */
async function refuseDuringOutage() {
  writeFileSync(outage(), '');
  return waitUntil(async () => {
    const response = await query();
    return response.json().code === 'LIMPET_REFUSED' ? response : null;
  });
}

describe('a page that crashes while its database is away', () => {
  beforeAll(async () => {
    useRealTimes();
    cluster = await startClusterForFile({ app, nodes: 4 });
  });
  afterAll(() => endClusters());

  test('a refused page is tried by one request of many, and a restart lifts the refusal', async () => {
    await refuseDuringOutage();
    const before = deaths();
    await cluster.settled();
    const statuses = await waitUntil(async () => {
      const all = (await Promise.all(Array.from({ length: 10 }, query))).map(({ status }) => status);
      return all.includes(502) ? all : null;
    });
    expect(statuses?.sort()).toEqual([502, ...Array(9).fill(503)]);
    expect(deaths() - before).toBe(1);
    rmSync(outage());
    await operate(cluster, 'restart', 'n1');
    const after = await Promise.all(Array.from({ length: 10 }, query));
    expect(after.map(({ body }) => body)).toEqual(Array(10).fill('rows'));
  });

  test('a refused page serves everybody again after the first probe that succeeds', async () => {
    const refusal = await refuseDuringOutage();
    expect(Number(refusal?.headers['retry-after'])).toBeLessThanOrEqual(3);
    rmSync(outage());
    await cluster.settled();
    await waitUntil(async () => (await query()).status === 200);
    const after = await Promise.all(Array.from({ length: 10 }, query));
    expect(after.map(({ body }) => body)).toEqual(Array(10).fill('rows'));
  });
});
