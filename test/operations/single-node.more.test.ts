import { expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { operate } from '../support/operate.ts';

test.each(['buddy', 'memory'])(
  'one node, store %s: restarted twice under load: no request fails, no session is lost, one process at a time',
  async (store) => {
    const cluster = await startCluster({ nodes: 1, flags: ['--store', store] });
    const users = await createUsers(cluster.url, 20);
    const load = startLoad(users, 10);
    const [before] = (await cluster.status()).nodes;
    expect(await operate(cluster, 'restart', 'n1')).toMatch(/n1 was started anew/);
    expect(await operate(cluster, 'restart', '--rolling')).toMatch(/all nodes were started anew/);
    const [after] = (await cluster.settled()).nodes;
    expect(after?.incarnation).toBe((before?.incarnation ?? 0) + 2);
    const outcome = await load.end();
    expect(outcome).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);
    expect(cluster.events.filter(({ event }) => event === 'died' || event === 'warning')).toEqual([]);
  },
);
