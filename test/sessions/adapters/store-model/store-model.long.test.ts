import * as fc from 'fast-check';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startRedis, type TestServer } from '../../../../packages/session/testing/server.ts';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../../support/cluster.ts';
import { kinds } from './programs.ts';
import { isSameAsUnderNode, numRuns, programsApp, startUnderNode } from './run-program.ts';

let underNode: Awaited<ReturnType<typeof startUnderNode>>;
let redis: TestServer;

beforeAll(async () => {
  [underNode, redis] = await Promise.all([startUnderNode(), startRedis()]);
});
afterAll(async () => {
  underNode.stop();
  endClusters();
  await redis.stop();
});

describe.each(['the session log', 'Redis'])('an adopted store on three nodes, in %s', (store) => {
  let cluster: SpawnedCluster;
  beforeAll(async () => {
    const flags = store === 'Redis' ? ['--store', `redis://127.0.0.1:${redis.port}`] : [];
    cluster = await startClusterForFile({ app: programsApp, nodes: 3, flags });
  });
  afterAll(() => cluster.stop());

  test.each(kinds)('does what the memory store does in generated programs, through kills: %s', async (kind) => {
    let kills = 0;
    const kill = async (): Promise<void> => {
      kills += 1;
      await cluster.kill(`n${(kills % 3) + 1}`);
      await cluster.settled();
    };
    const site = { url: cluster.url, kill, ...(store === 'Redis' && { staleMs: 50 }) };
    await fc.assert(isSameAsUnderNode(kind, underNode, site), { numRuns, endOnFailure: true });
    expect(kills).toBeGreaterThan(0);
  });
});
