import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { startCluster } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

test('the metrics tell what an operator has asked for from what has failed', async () => {
  const cluster = await startCluster({ nodes: 2 });
  const samples = async (name: string): Promise<readonly string[]> =>
    (await fetchOnce(new URL('/metrics', cluster.adminUrl))).body.match(new RegExp(`(?<=^${name}).*`, 'gm')) ?? [];
  await operate(cluster, 'restart');
  await operate(cluster, 'kill', 'n1');
  await cluster.settled();
  await operate(cluster, 'drain', 'n2');
  expect(await samples('limpet_node_wanted')).toEqual(['{node="n1"} 1', '{node="n2"} 0']);
  const failures = (n1: number) => [`{process="n1"} ${n1}`, '{process="n2"} 0', '{process="b1"} 0'];
  expect(await samples('limpet_failures_total')).toEqual(failures(0));

  process.kill((await cluster.status()).nodes[0]?.pid ?? Number.NaN, 'SIGKILL');
  await waitUntil(async () => (await samples('limpet_failures_total')).join() === failures(1).join());
});
