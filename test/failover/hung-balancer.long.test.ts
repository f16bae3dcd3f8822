import { execFileSync } from 'node:child_process';
import { copyFileSync, renameSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { useRealTimes } from '../support/failure-times.ts';
import { fetchAdmin } from '../support/status.ts';
import { spanOf, waitUntil } from '../support/wait-until.ts';

useRealTimes();

const fixture = (name: string): string => fileURLToPath(new URL(`../fixtures/tls/${name}`, import.meta.url));

const pidOf = async (cluster: SpawnedCluster): Promise<number> => {
  const pid = (await cluster.status()).balancers[0]?.pid;
  if (!pid) throw new Error('no balancer runs');
  return pid;
};

/** A cluster whose balancer is blocked in reading its key, as on a network file system that has stopped. */
async function startBlocked(flags: readonly string[]): Promise<SpawnedCluster> {
  const folder = temporaryFolder();
  const [key, next] = [join(folder, 'key'), join(folder, 'next')];
  copyFileSync(fixture('one.key.pem'), key);
  const tls = ['--tls-cert', fixture('one.cert.pem'), '--tls-key', key];
  const cluster = await startCluster({ nodes: 1, flags: [...tls, ...flags] });
  execFileSync('mkfifo', [next]);
  renameSync(next, key);
  // This resolves when the balancer has opened the pipe, too.
  const pipe = await open(key, 'w');
  onTestFinished(() => pipe.close());
  copyFileSync(fixture('one.key.pem'), next);
  renameSync(next, key);
  return cluster;
}

async function expectReplaced(cluster: SpawnedCluster, how: RegExp): Promise<void> {
  const died = await waitUntil(() => cluster.events.find(({ event }) => event === 'balancer-died'));
  expect(died).toMatchObject({ how: expect.stringMatching(how) });
  await waitUntil(async () => (await fetchAdmin(cluster.adminUrl, '/readyz')).status === 200);
}

describe('a balancer', () => {
  test('is left alone in a quiet cluster, and replaced when it is stopped there', async () => {
    const cluster = await startCluster({ nodes: 1, flags: ['--hang-timeout', '5s'] });
    const pid = await pidOf(cluster);
    // Longer than an idle balancer is silent.
    await spanOf(15_000);
    expect(await pidOf(cluster)).toBe(pid);
    process.kill(pid, 'SIGSTOP');
    await expectReplaced(cluster, /killed for hanging: its process has been stopped/);
    expect((await fetchOnce(cluster.url)).status).toBe(200);
  });

  test('is replaced when its loop is blocked for --hang-timeout', async () => {
    const cluster = await startBlocked(['--hang-timeout', '2s']);
    await expectReplaced(cluster, /killed for hanging: its loop has been blocked/);
  });

  test('fails /readyz and its metric while it is blocked', async () => {
    const cluster = await startBlocked(['--hang-timeout', '0']);
    await waitUntil(async () => (await fetchAdmin(cluster.adminUrl, '/readyz')).status === 503);
    expect((await fetchAdmin(cluster.adminUrl, '/metrics')).body).toContain('limpet_balancer_up{process="b1"} 0');
    expect((await cluster.status()).balancers).toMatchObject([{ health: 'suspect', incarnation: 1 }]);
  });
});
