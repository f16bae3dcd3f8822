import { describe, expect, test } from 'vitest';
import { hasProgram, startMemcached } from '../../../packages/session/testing/server.ts';
import { startCluster } from '../../support/cluster.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { waitUntil } from '../../support/wait-until.ts';

describe.skipIf(!hasProgram('memcached'))('store memcached', () => {
  test('loses no acknowledged write when a node is killed under load', async () => {
    const servers = [await startMemcached(), await startMemcached()];
    const hosts = servers.map(({ port }) => `127.0.0.1:${port}`);
    const cluster = await startCluster({ nodes: 3, flags: ['--store', `memcached://${hosts.join(',')}`] });
    const load = startLoad(await createUsers(cluster.url, 30));
    await waitUntil(() => load.requests > 150, { what: 'the load to go on' });
    await cluster.kill('n2');
    await cluster.settled();
    const tally = await load.end();
    expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);
    for (const server of servers) await server.stop();
  });
});
