import { describe, expect, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { ask } from '../../../packages/session/testing/redis-groups.ts';
import { hasProgram, startRedis } from '../../../packages/session/testing/server.ts';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { useRealTimes } from '../../support/failure-times.ts';
import { createUsers } from '../../support/load/load.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { forTest, urlOf } from './servers.ts';

const start = (url: string, ...flags: string[]): Promise<SpawnedCluster> =>
  startCluster({ nodes: 1, env: { LIMPET_STORE: url }, flags: ['--health-path', '/healthz', ...flags] });

async function waitForHealth({ url, adminUrl }: SpawnedCluster, wanted: number): Promise<void> {
  const front = new Client(url);
  await waitUntil(async () => (await front.get('/healthz')).status === wanted, { what: `the health ${wanted}` });
  front.close();
  expect((await fetchAdmin(adminUrl, '/readyz')).status).toBe(wanted);
}

describe.skipIf(!hasProgram('redis-server'))('a machine that cannot use its Redis', () => {
  test('does not start with a wrong password', async () => {
    const redis = await forTest(startRedis(['--requirepass', 'right']));
    await expect(start(urlOf(redis, ':wrong@'))).rejects.toThrow(
      /LIMPET_STORE_SETUP.*WRONGPASS.*check the URL and its password/,
    );
  });

  test('starts while Redis is not up, and fails its health checks', async () => {
    await waitForHealth(await start(urlOf({ port: await reservePort() }), '--deadline', '1s'), 503);
  });

  test('fails its health checks for as long as Redis hangs or refuses its login', async () => {
    useRealTimes();
    const redis = await forTest(startRedis());
    await ask(redis, 'ACL', 'SETUSER', 'app', 'on', '>pw', '~*', '+@all');
    const cluster = await start(urlOf(redis, 'app:pw@'), '--deadline', '2s');
    redis.signal('SIGSTOP');
    await waitForHealth(cluster, 503);
    redis.signal('SIGCONT');
    await waitForHealth(cluster, 200);
    await ask(redis, 'ACL', 'DELUSER', 'app');
    await waitForHealth(cluster, 503);
  });

  test('makes requests wait through a pause that is shorter than the deadline, and stays healthy', async () => {
    const redis = await forTest(startRedis());
    const cluster = await start(urlOf(redis));
    const users = await createUsers(cluster.url, 4);
    redis.signal('SIGSTOP');
    const clicks = users.slice(0, 2).map(({ client }) => client.post('/api/counter'));
    await waitUntil(() => cluster.output().includes('does not answer'), { what: 'the pause to be noticed' });
    clicks.push(...users.slice(2).map(({ client }) => client.post('/api/counter')));
    await waitForHealth(cluster, 200);
    redis.signal('SIGCONT');
    expect((await Promise.all(clicks)).map(({ status }) => status)).toEqual([200, 200, 200, 200]);
  });
});
