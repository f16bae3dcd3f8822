import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startRedis } from '../../../packages/session/testing/server.ts';
import { Client } from '../../support/client.ts';
import { counterApp, type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { eventOf, movedTo } from '../../support/full-stop.ts';
import { operate } from '../../support/operate.ts';

const [leaked, fresh] = ['the first secret, which has leaked', 'the secret that replaces it'];

async function startStore(kind: string): Promise<string> {
  if (kind !== 'redis') return kind;
  const redis = await startRedis();
  onTestFinished(() => redis.stop());
  return `redis://127.0.0.1:${redis.port}`;
}

/** A cluster with a secret file of its own, as on another machine. */
async function startMachine(store: string, app = counterApp) {
  const file = join(temporaryFolder(), 'secrets');
  writeFileSync(file, `${leaked}\n`, { mode: 0o600 });
  const options = { app, nodes: 1, flags: ['--secret-file', file, '--store', store] };
  const cluster = await startCluster(options);
  async function reload(secrets: readonly string[]): Promise<void> {
    writeFileSync(file, `${secrets.join('\n')}\n`);
    await operate(cluster, 'reload');
    await cluster.settled();
  }
  return { cluster, options, reload };
}

async function signIn({ url }: SpawnedCluster): Promise<Client> {
  const user = new Client(url);
  onTestFinished(() => user.close());
  await user.post('/login', 'Ada');
  return user;
}

const namesAt = (clusters: readonly SpawnedCluster[], users: readonly Client[]) =>
  Promise.all(clusters.flatMap(({ url }) => users.map(async (user) => (await user.get(`${url}/api/me`)).json().name)));

describe('the procedure that replaces a secret', () => {
  test.each(['sealed', 'redis'])(
    'signs nobody out between two clusters with the store %s, and retires the first secret',
    async (kind) => {
      const store = await startStore(kind);
      const machines = await Promise.all([startMachine(store), startMachine(store)]);
      const clusters = machines.map(({ cluster }) => cluster);
      const users = [await signIn(machines[0].cluster)];
      for (const secrets of [
        [leaked, fresh],
        [fresh, leaked],
      ]) {
        for (const { cluster, reload } of machines) {
          await reload(secrets);
          users.push(await signIn(cluster));
          expect(new Set(await namesAt(clusters, users))).toEqual(new Set(['Ada']));
        }
      }
      await Promise.all(machines.map(({ reload }) => reload([fresh])));
      const names = [null, null, null, 'Ada', 'Ada'];
      expect(await namesAt(clusters, users)).toEqual([...names, ...names]);

      // The processes still authenticate with a key of the retired secret.
      const [{ cluster, options }] = machines;
      const pid = (await cluster.status()).nodes[0]?.pid;
      cluster.supervisor.kill('SIGKILL');
      await cluster.ended();
      const next = await startCluster({ ...options, folder: cluster.folder });
      expect([(await next.status()).nodes[0]?.pid, await namesAt([next], users)]).toEqual([pid, names]);
    },
  );

  test('keeps the sessions of an unchanged app that makes its own ids, also over the next start', async () => {
    const app = fileURLToPath(new URL('../../apps/sessions/unchanged.cjs', import.meta.url));
    const { cluster, options, reload } = await startMachine('buddy', app);
    const user = new Client(cluster.url);
    await user.get('/uuid/count');
    await reload([leaked, fresh]);
    expect((await user.get('/uuid/count')).json().count).toBe(2);
    await reload([fresh]);
    await cluster.stop();
    const next = await startCluster({ ...options, folder: cluster.folder });
    expect(eventOf(next, 'sessions-loaded')).toMatchObject({ sessions: 1, unverified: 0 });
    expect((await movedTo(next, user).get('/uuid/count')).json().count).toBe(3);
  });
});
