import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { startCluster } from '../support/cluster.ts';
import { waitUntil } from '../support/wait-until.ts';

test.each(['auto', 'careful'])(
  'with --lane %s, a POST that a killed worker has not read runs once on another node, and one that it has read does not',
  async (lane) => {
    const cluster = await startCluster({ nodes: 2, flags: ['--lane', lane, '--hang-kill', '0'] });
    const user = new Client(cluster.url);
    const node = String((await user.post('/api/counter')).json().node);
    // Each POST needs a connection that the worker has accepted. Otherwise it would wait in the balancer.
    await Promise.all(Array.from({ length: 6 }, () => user.get('/slow?ms=500')));
    await cluster.kill(node, 'SIGSTOP');
    const bodies = ['', 'x'.repeat(8_000), '', 'x'.repeat(40_000)];
    const responses = Promise.all(bodies.map((body) => user.post('/api/counter', body)));
    await waitUntil(async () => (await cluster.status()).nodes.some(({ health }) => health === 'suspect'), {
      what: `${node} to be suspect`,
    });
    await cluster.kill(node);
    // The last one is too long for a proof that the worker has read nothing of it.
    expect((await responses).map(({ status, outcome }) => outcome ?? status)).toEqual([200, 200, 200, 'unknown']);
    await cluster.settled();
    expect((await user.post('/die')).outcome).toBe('unknown');
    expect((await user.get('/api/counter')).json().count).toBe(4);
    user.close();
  },
);
