import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { counterApp, endClusters, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { createUsers, startLoad } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { versionsSeen } from '../../support/versions.ts';
import { waitUntil } from '../../support/wait-until.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ nodes: 2 });
});
afterAll(endClusters);

test('a canary that fails too many requests is recalled by itself, and its users go on with what they had', async () => {
  const app = join(cluster.folder, 'failing.mjs');
  // The counter app, but for one page.
  const source = `process.env.FAILS = '/api/me';\nawait import(${JSON.stringify(pathToFileURL(counterApp).href)});\n`;
  writeFileSync(app, source);
  await operate(cluster, 'canary', 'start', app, '--share', '100', '--errors', '10');
  const users = await createUsers(cluster.url, 20);
  await expect.poll(() => operate(cluster, 'canary', 'list')).toMatch(/v1 +0 % +n1 n2 +0 .*\n *v2 +100 % +n3 +20 /);
  await waitUntil(async () => {
    await Promise.all(users.map(({ client }) => client.get('/api/me')));
    return (await cluster.status()).versions.length === 1;
  });
  expect((await cluster.status()).lastRecall).toEqual({
    version: 'v2',
    why: expect.stringMatching(/^\d+ of its last \d+ requests failed, more than 10 %$/),
    at: expect.any(Number),
  });
  const counts = await Promise.all(users.map(async ({ client }) => (await client.get('/api/counter')).json().count));
  expect(counts).toEqual(Array(20).fill(1));
});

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

// The last test, because it leaves another version.
test('a deploy under load moves users with their sessions and ends the old nodes, and one that exits at once changes nothing', async () => {
  const users = await createUsers(cluster.url, 60);
  const load = startLoad(users);
  expect(await operate(cluster, 'deploy', counterApp, '--over', '2s')).toMatch(/v2 serves all users/);
  expect(await versionsSeen(cluster, users)).toEqual(Array(60).fill('v2'));
  const { versions, nodes } = await cluster.status();
  expect([versions.map(({ name }) => name), nodes.map(({ id }) => id)]).toEqual([['v2'], ['n3', 'n4']]);

  expect(await operate(cluster, 'restart', 'n3')).toContain(`n3 was restarted; the app runs from ${counterApp}`);

  const broken = join(cluster.folder, 'broken.mjs');
  writeFileSync(broken, "throw new Error('no such table');\n");
  const { code, stderr } = await runLimpet(['deploy', broken, '--run-dir', cluster.runDir], { timeoutMs: 60_000 });
  expect([code, stderr]).toEqual([1, expect.stringMatching(/v3 was rolled back: .*no such table/s)]);
  rmSync(broken);
  expect(await versionsSeen(cluster, users)).toEqual(Array(60).fill('v2'));
  expect(await load.end()).toMatchObject({
    failedReads: 0,
    lost: 0,
    doubled: 0,
    refused: 0,
    failedWrites: 0,
    notes: [],
  });
  expect(load.otherFailures).toBe(0);
});
