import { appendFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { forTest, urlOf } from '../../sessions/stores/servers.ts';
import { fetchOnce } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { operate } from '../../support/operate.ts';
import { startAgain } from '../../support/reattachment.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { beginTest, limpet, startUsers, writeShop } from './shop.ts';

const namesOf = async (cluster: SpawnedCluster) => (await cluster.status()).versions.map(({ name }) => name);
const startCanary = (cluster: SpawnedCluster, file: string) =>
  operate(cluster, 'canary', 'start', file, '--share', '100');

describe('limpet canary promote', () => {
  test('sends no open page of the canary to the version that --keep-old keeps, and can be rolled back', async () => {
    const cluster = await startCluster({ app: writeShop('a'), nodes: 2 });
    await startCanary(cluster, writeShop('b'));
    const stopUsers = await startUsers([cluster]);
    await operate(cluster, 'canary', 'promote', 'v2', '--over', '1s', '--keep-old', '10m');
    expect([await stopUsers(), await namesOf(cluster)]).toEqual([['b'], ['v3', 'v1']]);
    await operate(cluster, 'rollback');
    expect((await fetchOnce(cluster.url)).json().code).toBe('a');
  });

  test('is rolled back if the code fails with all users, and leaves the canary as it was', async () => {
    const cluster = await startCluster({ app: writeShop('a'), nodes: 2 });
    await operate(cluster, 'canary', 'start', writeShop('b', { pay: 500 }), '--share', '0');
    const promotion = limpet(cluster, 'canary', 'promote', 'v2');
    await waitUntil(async () => {
      await fetchOnce(`${cluster.url}/pay`, { method: 'POST' });
      return (await cluster.status()).lastRecall;
    });
    const { code, stdout, stderr } = await promotion;
    expect([code, await namesOf(cluster)]).toEqual([1, ['v1', 'v2']]);
    expect(stdout + stderr).toMatch(/the canary v2 still serves.*v3 was rolled back/s);
  });

  test("deploys the canary's own release, with instance 0 and with the link, and --keep-deploy keeps it", async () => {
    const options = { app: writeShop('a'), nodes: 2, flags: ['--keep-deploy'] };
    const [cluster, link, release] = [await startCluster(options), join(temporaryFolder(), 'current'), writeShop('b')];
    const point = (file: string): void => {
      rmSync(link, { force: true });
      symlinkSync(dirname(file), link);
    };
    point(release);
    await startCanary(cluster, join(link, 'app.mjs'));
    point(writeShop('c'));
    const stopUsers = await startUsers([cluster]);
    const ownersTest = `curl -fsS $BASE_URL/ | grep '"code":"b"'`;
    await operate(cluster, 'canary', 'promote', 'v2', '--over', '0s', '--test', ownersTest);
    expect(await stopUsers()).toEqual(['b']);
    await expect
      .poll(async () => (await fetchOnce(`${cluster.url}/process`)).json())
      .toMatchObject({ startInstance: '0', hasJob: true });
    point(release);
    await cluster.stop();
    const again = await startAgain(cluster, options);
    expect((await fetchOnce(again.url)).json().code).toBe('b');
    point(writeShop('d'));
    await operate(again, 'restart');
    expect((await fetchOnce(again.url)).json().code).toBe('d');
  });

  test('takes a canary whose only changed file is JSON, which may be its data', async () => {
    const [cluster, file] = [await startCluster({ app: writeShop('a'), nodes: 2 }), writeShop('b')];
    const data = join(dirname(file), 'db.json');
    writeFileSync(data, '[]');
    appendFileSync(file, "process.getBuiltinModule('module').createRequire(import.meta.url)('./db.json');");
    await startCanary(cluster, file);
    writeFileSync(data, '[1]');
    await operate(cluster, 'canary', 'promote', 'v2', '--over', '0s');
    expect(await namesOf(cluster)).toEqual(['v3']);
  });

  test('refuses the main version, an unknown one, and a canary whose files have changed', async () => {
    const [cluster, file] = [await startCluster({ app: writeShop('a'), nodes: 2 }), writeShop('b')];
    await startCanary(cluster, file);
    writeShop('unproven', {}, dirname(file));
    const reasons = { v1: 'the main version already', v9: 'there is no version', v2: 'has changed since v2 started' };
    for (const [name, reason] of Object.entries(reasons))
      expect((await limpet(cluster, 'canary', 'promote', name)).stderr).toContain(reason);
    expect((await limpet(cluster, 'canary', 'start', file, '--test', 'true')).code).toBe(2);
    expect(await namesOf(cluster)).toEqual(['v1', 'v2']);
  });
});

describe.skipIf(!hasProgram('redis-server'))('two machines that share a Redis', () => {
  async function startMachines(): Promise<readonly [SpawnedCluster, SpawnedCluster]> {
    const keys = join(temporaryFolder(), 'keys');
    writeFileSync(keys, 'the session key of all machines of this shop\n', { mode: 0o600 });
    const env = { LIMPET_STORE: urlOf(await forTest(startRedis())) };
    const options = { app: writeShop('a'), nodes: 2, flags: ['--secret-file', keys], env };
    return [await startCluster(options), await startCluster(options)];
  }

  test('give a tested version no user and no job', async () => {
    const machines = await startMachines();
    const stopUsers = await startUsers(machines);
    const { client, end } = await beginTest(machines[0], writeShop('b'));
    await client.post('/sign-in');
    expect((await client.get('/')).json()).toEqual({ code: 'b', user: 'ada' });
    expect((await client.get('/process')).json().hasJob).toBe(false);
    expect([(await end(1)).code, await stopUsers()]).toEqual([1, ['a']]);
  });

  test.each(['0s', '10m'])(
    "keep the canary's users on its code while they promote it in turn, with --keep-old %s",
    async (time) => {
      const [machines, file] = [await startMachines(), writeShop('b')];
      for (const machine of machines) await startCanary(machine, file);
      const stopUsers = await startUsers(machines);
      for (const machine of machines)
        await operate(machine, 'canary', 'promote', 'v2', '--over', '1s', '--keep-old', time);
      expect(await stopUsers()).toEqual(['b']);
      for (const machine of machines) expect(await namesOf(machine)).not.toContain('v2');
    },
  );
});

test.skipIf(!hasProgram('redis-server'))("gives a tested version the site's own keys for its Redis", async () => {
  const env = { LIMPET_STORE: urlOf(await forTest(startRedis())) };
  const cluster = await startCluster({ app: writeShop('a'), nodes: 2, env });
  const { client, end } = await beginTest(cluster, writeShop('b'));
  await client.post('/sign-in');
  expect((await client.get(cluster.url)).json()).toEqual({ code: 'a', user: 'ada' });
  expect((await end(1)).stderr + cluster.output()).not.toContain('another cluster');
});
