import { afterEach, describe, expect, test } from 'vitest';
import { reservePort } from '../../../packages/session/testing/ports.ts';
import { hasProgram, startMemcached, startRedis, type TestServer } from '../../../packages/session/testing/server.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { useRealTimes } from '../../support/failure-times.ts';
import { totalsOf } from '../../support/load/checker.ts';
import { createUsers, type User, writeOnce } from '../../support/load/load.ts';
import { killAll } from '../../support/processes.ts';

useRealTimes();

const servers: TestServer[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await server.stop();
});
const started = async (server: Promise<TestServer>): Promise<number> => {
  servers.push(await server);
  return (await server).port;
};

const stores = [
  { store: 'redis', program: 'redis-server', urlOf: async () => `redis://127.0.0.1:${await started(startRedis())}` },
  {
    store: 'memcached',
    program: 'memcached',
    urlOf: async () => `memcached://127.0.0.1:${await started(startMemcached())}`,
  },
  { store: 'sealed', program: 'node', urlOf: async () => 'sealed' },
];

const wellOf = (users: readonly User[]) => totalsOf(users.map(({ check }) => check));
const well = { failedReads: 0, lost: 0, doubled: 0, refused: 0, failedWrites: 0, notes: [] };

describe.each(stores)('outage: store $store', ({ program, urlOf }) => {
  test.skipIf(!hasProgram(program))(
    'keeps every session when first the supervisor and then all processes are killed',
    async () => {
      const folder = temporaryFolder();
      const env = { LIMPET_STORE: await urlOf() };
      const port = ['--port', String(await reservePort())];
      const first = await startCluster({ nodes: 2, folder, env, flags: port });
      const users = await createUsers(first.url, 10);
      first.supervisor.kill('SIGKILL');
      await first.ended();
      for (const user of users) await writeOnce(user);

      const second = await startCluster({ nodes: 2, folder, env, flags: port });
      for (const user of users) await writeOnce(user);
      expect((await second.status()).nodes.map(({ incarnation }) => incarnation)).toEqual([1, 1]);

      second.supervisor.kill('SIGKILL');
      killAll([...first.pids(), ...second.pids()]);
      const third = await startCluster({ nodes: 2, folder, env, flags: port });
      expect(third.url).toBe(first.url);
      for (const user of users) await writeOnce(user);
      expect(wellOf(users)).toMatchObject(well);
      expect(wellOf(users).acknowledged).toBe(40);
      for (const { client } of users) client.close();
    },
  );
});
