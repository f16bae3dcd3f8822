import { describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { waitUntil } from '../../support/wait-until.ts';

describe('sealed sessions', () => {
  test('are served by any node, and lose nothing acknowledged when one is killed under load', async () => {
    const cluster = await startCluster({ nodes: 2, flags: ['--store', 'sealed'] });
    const users = await createUsers(cluster.url, 30);
    const [user] = users;
    const nodes = new Set<unknown>();
    for (let visit = 0; visit < 45; visit += 1) nodes.add((await user?.client.get('/api/me'))?.json().node);
    expect(nodes.size).toBe(2);

    const load = startLoad(users);
    await waitUntil(() => load.requests > 150, { what: 'the load to go on' });
    await cluster.kill('n2');
    const before = load.requests;
    await waitUntil(() => load.requests > before + 300, { what: 'the load to go on' });
    const tally = await load.end();
    expect(tally).toMatchObject({ failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] });
    expect(load.otherFailures).toBe(0);

    const heavy = new Client(cluster.url);
    await heavy.post('/api/counter');
    const kept = heavy.cookieHeader;
    const refused = await heavy.post('/append', 'x'.repeat(5_000));
    expect([refused.status, refused.outcome, heavy.cookieHeader]).toEqual([500, 'too-large', kept]);
    expect((await heavy.get('/api/counter')).json().count).toBe(1);
  });
});
