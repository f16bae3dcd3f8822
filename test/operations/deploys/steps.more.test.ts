import { expect, onTestFinished, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { writeBuild } from './real-site.ts';

test('takes one step until there are sessions, then finds assets in both versions, and names --over 0s unless all requests have failed', async () => {
  const folder = temporaryFolder();
  const site = { kinds: ['session', 'cookies-only', 'no-cookies'] } as const;
  const cluster = await startCluster({
    app: writeBuild(folder, site, { id: 1, failsFor: ['cookies-only'] }),
    folder,
    nodes: 2,
  });
  const next = writeBuild(folder, site, { id: 2, failsFor: ['session'] });
  const deploy = () => runLimpet(['deploy', next, '--over', '1h', '--run-dir', cluster.runDir], { timeoutMs: 240_000 });
  const get = async (path: string): Promise<string> => {
    const response = await fetch(new URL(path, cluster.url));
    return `${response.status} ${await response.text()}`;
  };

  const inOneStep = deploy();
  await waitUntil(async () => (await get('/no-cookies')) === '200 2');
  expect(await operate(cluster, 'status')).toContain('v2 has all users of v1, and is being monitored for errors');
  expect(await operate(cluster, 'rollback')).toContain('v1 serves all users again');
  expect(await inOneStep).toMatchObject({ code: 1, stdout: expect.not.stringContaining('%') });

  // The first step moves one session in twenty, and none of these only once in ten million runs.
  const users = Array.from({ length: 320 }, () => new Client(cluster.url));
  onTestFinished(() => users.forEach((user) => void user.close()));
  for (const user of users) await user.get('/session');
  await waitUntil(async () => (await cluster.status()).versions[0]?.sessions === users.length);
  const inSteps = deploy();
  await waitUntil(async () => (await get('/2.js')) === '200 2');
  // The search counts for no version. The balancer has reported it when it has reported this later failure.
  await get('/cookies-only');
  await waitUntil(async () => (await cluster.status()).versions[0]?.errors === 1);
  expect((await cluster.status()).versions[1]?.requests).toBe(0);
  expect([await get('/1.js'), await get('/no-cookies')]).toEqual(['200 1', '200 1']);

  await waitUntil(async () => {
    for (const user of users) await user.get('/session');
    return (await cluster.status()).lastRecall !== null;
  });
  const { code, stderr } = await inSteps;
  expect([code, stderr]).toEqual([1, expect.stringMatching(/ (\d+) of its last \1 requests failed/)]);
  expect(stderr).not.toContain('--over 0s');

  const partlyFailing = deploy();
  await waitUntil(async () => (await get('/2.js')) === '200 2');
  await waitUntil(async () => {
    for (const user of users) for (const path of ['/style.css', '/session']) await user.get(path);
    return (await cluster.status()).lastRecall !== null;
  });
  expect((await partlyFailing).stderr).toContain('--over 0s, which also turns off error monitoring');
});
