import { describe, expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { killAtOnce } from '../support/double-failure.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { waitUntil } from '../support/wait-until.ts';

describe('a cluster under load', () => {
  test('fails no read, and loses or doubles no write, over kills of a node, of a node and its buddy, and of a replacement', async () => {
    const cluster = await startCluster({ nodes: 3 });
    const load = startLoad(await createUsers(cluster.url, 100), Number.POSITIVE_INFINITY);
    for (const nodes of [['n1'], ['n2', 'n3'], ['n1']]) {
      const before = load.requests;
      await waitUntil(() => load.requests > before + 300, { what: 'the load to go on' });
      await killAtOnce(cluster, nodes);
      await cluster.settled();
    }
    const tally = await load.end();
    expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);
    expect(tally.acknowledged).toBeGreaterThan(400);
    const { nodes, lost, unheld } = await cluster.status();
    expect([nodes.map(({ incarnation }) => incarnation), lost, unheld]).toEqual([[3, 2, 2], 0, 0]);
  }, 240_000);
});
