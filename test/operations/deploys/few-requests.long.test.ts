import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 2 });
});
afterAll(endClusters);

test('a canary that fails all of its first requests is recalled, although it gets no further one', async () => {
  const app = join(cluster.folder, 'unavailable.cjs');
  // With 503, the grace period is long enough for the requests to fit into it on a slow machine.
  writeFileSync(
    app,
    "require('node:http').createServer((_, res) => res.writeHead(503).end()).listen(process.env.PORT);",
  );
  await operate(cluster, 'canary', 'start', app, '--name', 'down', '--share', '100', '--errors', '10');
  const responses = await Promise.all(Array.from({ length: 39 }, () => fetch(cluster.url)));
  expect(responses.map(({ status }) => status)).toEqual(Array(39).fill(503));
  // Asking for the status would keep the cluster awake.
  const why = '39 of its last 39 requests failed, more than 10 %';
  await waitUntil(() => cluster.output().includes(why), { what: 'the recall' });
  await waitUntil(async () => (await cluster.status()).versions.length === 1);
  expect((await cluster.status()).lastRecall).toMatchObject({ version: 'down', why });
});

test('a version that has failed each of its few requests is not confirmed, with and without --keep-old', async () => {
  const app = join(cluster.folder, 'failing.cjs');
  writeFileSync(
    app,
    "require('node:http').createServer((_, res) => res.writeHead(500).end()).listen(process.env.PORT);",
  );
  for (const flags of [[], ['--keep-old', '1h']]) {
    const words = ['deploy', app, '--name', 'bad', '--over', '10s', ...flags, '--run-dir', cluster.runDir];
    const deploy = runLimpet(words, { timeoutMs: 240_000 });
    await waitUntil(async () => (await fetch(cluster.url)).status === 500);
    expect(await deploy).toMatchObject({ code: 1, stderr: expect.stringContaining('its only request has failed') });
    expect((await cluster.status()).versions.map(({ name }) => name)).toEqual(['v1']);
    expect((await fetch(cluster.url)).status).not.toBe(500);
  }
});
