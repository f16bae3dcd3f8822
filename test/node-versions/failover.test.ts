import { describe, expect, test } from 'vitest';
import { startCluster } from '../support/cluster.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { waitUntil } from '../support/wait-until.ts';

describe('a cluster under load', () => {
  test('fails no read, and loses or doubles no write, over a kill of each node and of a replacement', async () => {
    const cluster = await startCluster({ nodes: 3 });
    const load = startLoad(await createUsers(cluster.url, 100), Number.POSITIVE_INFINITY);
    const killed: number[] = [];
    for (let round = 0; round < 4; round += 1) {
      const before = load.requests;
      await waitUntil(() => load.requests > before + 300, { what: 'the load to go on' });
      killed.push(await cluster.kill(`n${(round % 3) + 1}`));
      const status = await cluster.settled();
      expect(status.nodes.map(({ pid }) => pid)).not.toContain(killed.at(-1));
    }
    const tally = await load.end();
    expect(new Set(killed).size).toBe(4);
    expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);
    expect(tally.acknowledged).toBeGreaterThan(400);
    expect((await cluster.status()).nodes.map(({ incarnation }) => incarnation)).toEqual([3, 2, 2]);
  }, 240_000);
});
