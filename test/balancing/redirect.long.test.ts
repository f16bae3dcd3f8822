import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { type SpawnedCluster, startCluster } from '../support/cluster.ts';
import { eventOf, killSupervisor, startAgain } from '../support/reattachment.ts';
import { waitUntil } from '../support/wait-until.ts';

const fixture = (name: string): string => fileURLToPath(new URL(`../fixtures/tls/${name}`, import.meta.url));
const flags = ['--tls-cert', fixture('one.cert.pem'), '--tls-key', fixture('one.key.pem'), '--redirect-port', '0'];

const redirectOf = (cluster: SpawnedCluster): string => String(eventOf(cluster, 'ready')?.['redirectUrl']);

async function replaceBalancer(cluster: SpawnedCluster): Promise<void> {
  const pidOf = async () => (await cluster.status()).balancers[0]?.pid ?? null;
  const before = await pidOf();
  process.kill(Number(before), 'SIGKILL');
  const isNew = async () => ![null, before].includes(await pidOf());
  await waitUntil(isNew, { what: 'a new balancer' });
}

test('the redirect port leads to the same host, and outlives balancers and the supervisor', async () => {
  const cluster = await startCluster({ nodes: 1, flags });
  const url = redirectOf(cluster);
  const ask = () => fetch(`${url}/a?b=1`, { redirect: 'manual', headers: { connection: 'close' } });
  const expectRedirect = async (): Promise<void> => {
    const { status, headers } = await ask();
    expect([status, headers.get('location')]).toEqual([308, `${cluster.url}/a?b=1`]);
  };
  expect(url).toMatch(/^http:\/\/127\.0\.0\.1:\d+$/);
  await expectRedirect();
  await replaceBalancer(cluster);
  await expectRedirect();

  await killSupervisor(cluster);
  await expectRedirect();
  const second = await startAgain(cluster, { nodes: 1, flags });
  expect([second.url, redirectOf(second)]).toEqual([cluster.url, url]);
  await replaceBalancer(second);
  await expectRedirect();
  await second.stop();
  await expect(ask()).rejects.toThrow();
});
