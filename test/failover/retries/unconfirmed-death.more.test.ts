import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { useRealTimes } from '../../support/failure-times.ts';

useRealTimes();

test('a POST with a key gets unknown if the supervisor confirms the death late, and its repetition counts once', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const user = new Client(cluster.url);
  await user.post('/api/counter');
  const path = `/die-once?flag=${join(cluster.folder, 'has-died')}`;
  const order = () => user.post(path, '', { headers: { 'idempotency-key': '"order-1"' } });

  cluster.supervisor.kill('SIGSTOP');
  expect(await order()).toMatchObject({ status: 502, outcome: 'unknown' });
  cluster.supervisor.kill('SIGCONT');

  expect([(await order()).json().count, (await order()).json().count]).toEqual([2, 2]);
  user.close();
});
