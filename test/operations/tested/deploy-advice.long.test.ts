import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { dirname } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { endClusters, limpetBin, type SpawnedCluster, startClusterForFile } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { beginTest, limpet, writeShop } from './shop.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app: writeShop('a'), nodes: 2, flags: ['--ready-path', '/health'] });
});
afterAll(endClusters);

describe('limpet deploy --test', () => {
  test('says to restore the running file if that has failed, and warns of a second --test', async () => {
    const { code, stderr } = await limpet(cluster, 'deploy', '--test', 'true', '--test=false');
    expect(code).toBe(1);
    expect(stderr).toContain('warning: only the last --test runs');
    expect(stderr).toContain(`starts from ${(await cluster.status()).appFile}, as`);
    expect(stderr).toContain('If you have overwritten its code, restore the code');
  });

  test("advises single quotes if the owner's shell has replaced $BASE_URL by nothing", async () => {
    const { code, stderr } = await limpet(cluster, 'deploy', writeShop('b'), '--test', 'test -n ""');
    expect([code, stderr]).toEqual([1, expect.stringMatching(/BASE_URL got no request\. .* in single quotes/)]);
  });

  test('deploys after a command that has sent no request, and warns of that', async () => {
    const { code, stdout, stderr } = await limpet(cluster, 'deploy', writeShop('b'), '--over', '0s', '--test', 'true');
    expect(code).toBe(0);
    expect(stdout).toMatch(/has passed its test \(.*\)\. BASE_URL got no request$/m);
    expect(stderr).toMatch(/^warning: the test has sent no request to v\d/m);
  });

  test("gives the tested version its own folder in PWD, and not the supervisor's", async () => {
    const file = writeShop('b');
    const { client, end } = await beginTest(cluster, file, '--cwd', dirname(file));
    expect((await client.get('/process')).json().pwd).toBe(dirname(file));
    await end(1);
  });

  test('fails if the tested node dies, and ends the command', async () => {
    const { workerPid, commandPid, ended } = await beginTest(cluster, writeShop('bad'));
    process.kill(workerPid, 'SIGKILL');
    expect(await ended()).toMatchObject({ code: 1, stderr: expect.stringContaining('its node has died (SIGKILL)') });
    await waitUntil(() => !isRunning(commandPid));
  });
});

describe('what a deploy says', () => {
  test('names the status of --ready-path while it waits', async () => {
    const deploy = spawn(process.execPath, [limpetBin, 'deploy', writeShop('bad', { health: 404 })], {
      cwd: cluster.folder,
    });
    let said = '';
    deploy.stdout.on('data', (text) => {
      said += text;
    });
    await waitUntil(() => said.includes('is not ready yet: --ready-path gets status 404'));
    const [[code]] = await Promise.all([once(deploy, 'exit'), operate(cluster, 'rollback')]);
    expect(code).toBe(1);
  });

  test.each([
    ['moves the users', ['--over', '10m']],
    ['keeps the old version', ['--over', '10m', '--keep-old', '10m']],
  ])('says to restore the running file after the rollback of a deploy that %s', async (_, flags) => {
    const deploy = limpet(cluster, 'deploy', ...flags);
    await waitUntil(async () => {
      const { rollout, ring } = await cluster.status();
      return rollout !== null && ring.length === 4;
    });
    const advice = 'If you have overwritten its code, restore the code';
    expect(await operate(cluster, 'rollback')).toContain(advice);
    expect(await deploy).toMatchObject({ code: 1, stderr: expect.stringContaining(advice) });
  });
});
