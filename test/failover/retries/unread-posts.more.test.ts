import { expect, test } from 'vitest';
import { untilInFlight } from '../../balancing/busy.ts';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { stopAtOnce } from '../../support/double-failure.ts';

test.each(['auto', 'careful'])(
  'with --lane %s, a POST that a killed worker has not read runs once on another node, and one that it has read does not',
  async (lane) => {
    const cluster = await startCluster({ nodes: 2, flags: ['--lane', lane] });
    const user = new Client(cluster.url);
    const postToStopped = async (bodies: readonly string[]): Promise<readonly unknown[]> => {
      const node = String((await user.post('/api/counter')).json().node);
      await untilInFlight(cluster, 0);
      await stopAtOnce(cluster, ['n1', 'n2']);
      const responses = Promise.all(bodies.map((body) => user.post('/api/counter', body)));
      await untilInFlight(cluster, bodies.length);
      await cluster.kill(node);
      await cluster.kill(node === 'n1' ? 'n2' : 'n1', 'SIGCONT');
      const outcomes = (await responses).map(({ status, outcome }) => outcome ?? status);
      await cluster.settled();
      return outcomes;
    };
    expect(await postToStopped(['x'.repeat(8_000), '', ''])).toEqual([200, 200, 200]);
    // The proof for one that is too long for a single read is that the worker has not announced its start.
    expect(await postToStopped(['x'.repeat(40_000)])).toEqual([200]);
    expect((await user.post('/die')).outcome).toBe('unknown');
    expect((await user.get('/api/counter')).json().count).toBe(6);
    user.close();
  },
);
