import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { fetchOnce } from '../../support/client.ts';
import {
  endClusters,
  limpetBin,
  type SpawnedCluster,
  startClusterForFile,
  temporaryFolder,
} from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { beginTest, limpet, startUsers, writeShop } from './shop.ts';

let cluster: SpawnedCluster;
beforeAll(async () => {
  cluster = await startClusterForFile({ app: writeShop('a'), nodes: 2, flags: ['--ready-path', '/health'] });
});
afterAll(endClusters);

const liveCode = async (): Promise<unknown> => (await fetchOnce(cluster.url)).json().code;

describe('limpet deploy --test', () => {
  test('gives the test only the new version, and the users only the old one until the test has passed', async () => {
    const stopUsers = await startUsers([cluster]);
    const { url, client, workerPid, end } = await beginTest(cluster, writeShop('b'), '--over', '0s');
    expect((await client.post('/sign-in')).headers.location).toBe(`${url}/`);
    expect((await client.get('/')).json()).toEqual({ code: 'b', user: 'ada' });
    for (const path of ['/', '/own-api']) expect((await fetchOnce(url + path)).json()).toEqual({ code: 'b' });
    expect((await client.get('/process')).json()).toMatchObject({ version: 'v2', node: 'n3', hasJob: false });
    expect(String((await once(new WebSocket(url), 'message'))[0])).toBe('b');
    expect((await fetch(`${url}/events`)).status).toBe(200);
    await expect(client.get('/cut')).rejects.toThrow(/aborted|cut/);
    expect((await limpet(cluster, 'deploy')).stderr).toContain('v2 is being tested');
    expect(await stopUsers()).toEqual(['a']);

    expect(await end(0)).toMatchObject({ code: 0, stdout: expect.stringContaining('v2 has passed its test') });
    expect([await liveCode(), isRunning(workerPid)]).toEqual(['b', false]);
    expect(await cluster.status()).toMatchObject({ lastRecall: null, lastDeaths: [] });
    expect((await fetchAdmin(cluster.adminUrl, '/api/timeline')).body).not.toContain('rolled back');
    expect(existsSync(join(cluster.runDir, 'tested-version'))).toBe(false);
  });

  test('deploys nothing if the command fails, shows its output and that of the app, and keeps --json clean', async () => {
    const [before, stopUsers] = [await liveCode(), await startUsers([cluster])];
    const pay = `const { ok } = await fetch(process.env.BASE_URL + '/pay', { method: 'POST' });`;
    writeFileSync(join(cluster.folder, 'pay.mjs'), `${pay} console.log('paid:', ok); process.exit(ok ? 0 : 3);`);
    const flags = ['--json', '--test', `"${process.execPath}" pay.mjs`];
    const { code, stdout, stderr } = await limpet(cluster, 'deploy', writeShop('bad', { pay: 500 }), ...flags);
    expect([code, JSON.parse(stdout).error.message]).toEqual([1, expect.stringContaining('has exited with 3')]);
    expect(stderr).toMatch(/paid: false.*\| the checkout is broken/s);
    expect(JSON.parse(stdout).error.message).toMatch(/BASE_URL got 1 request: 1 with status 500$/);
    expect(await stopUsers()).toEqual([before]);
    expect(await operate(cluster, 'status')).toMatch(/v\d was not deployed: it has failed its test/);
  });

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

  test('ends the tested version and the command at Ctrl-C', async () => {
    const { deploy, workerPid, commandPid } = await beginTest(cluster, writeShop('bad'));
    deploy.kill('SIGINT');
    await waitUntil(async () => (await cluster.status()).lastRecall?.why.includes('interrupted'));
    await waitUntil(() => ![workerPid, commandPid].some(isRunning));
  });
});

describe('limpet canary promote', () => {
  test("gives all users the canary's code and environment, and shows none of its users the old version", async () => {
    const [before, env] = [await liveCode(), join(temporaryFolder(), '.env')];
    writeFileSync(env, 'COLOUR=green');
    await operate(cluster, 'canary', 'start', writeShop('c'), '--share', '0', '--name', 'rc', '--env-file', env);
    const link = (await operate(cluster, 'canary', 'link', '--to', 'rc')).trim();
    const [stopOthers, stopTesters] = [await startUsers([cluster]), await startUsers([cluster], link)];
    const said = await operate(cluster, 'canary', 'promote', 'rc', '--over', '1s', '--name', '1.4');
    expect(said).toContain('rc is promoted, as 1.4');
    expect([await stopOthers(), await stopTesters()]).toEqual([[`${before}>c`], ['c']]);
    const { versions, nodes, lastRecall } = await cluster.status();
    expect([versions.map(({ name }) => name), nodes.length]).toEqual([['1.4'], 2]);
    expect(lastRecall?.version).not.toBe('rc');
    expect((await fetchOnce(`${cluster.url}/process`)).json().colour).toBe('green');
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

  test('counts the failed requests, says how to go back, and names a canary that still gets users', async () => {
    const { appFile } = await cluster.status();
    await operate(cluster, 'canary', 'start', writeShop('c'), '--share', '0', '--name', 'beta');
    const deploy = operate(cluster, 'deploy', writeShop('d', { pay: 500 }), '--over', '4s');
    await waitUntil(async () => (await fetchOnce(`${cluster.url}/pay`, { method: 'POST' })).status === 500);
    await waitUntil(async () => (await liveCode()) === 'd');
    const said = await deploy;
    expect(said).toMatch(/has failed 1 of \d+ requests, and \S+ had failed 0 of \d+ requests/);
    expect(said).toContain(`To go back, run limpet deploy ${appFile}`);
    expect(said).toContain('the canary beta still serves its users');
  });
});
