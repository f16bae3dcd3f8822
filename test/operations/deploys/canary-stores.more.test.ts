import { expect, test } from 'vitest';
import { hasProgram, startMemcached, startRedis } from '../../../packages/session/testing/server.ts';
import { forTest } from '../../sessions/stores/servers.ts';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { createUsers, type User } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { versionsSeen } from '../../support/versions.ts';

const stores = [
  ...['buddy', 'memory', 'sealed'].map((name) => ({ name, program: 'node', urlOf: async () => name })),
  {
    name: 'Redis',
    program: 'redis-server',
    urlOf: async () => `redis://127.0.0.1:${(await forTest(startRedis())).port}`,
  },
  {
    name: 'memcached',
    program: 'memcached',
    urlOf: async () => `memcached://127.0.0.1:${(await forTest(startMemcached())).port}`,
  },
];

/** A browser that is closed keeps a session cookie with a `maxAge`, but not the cookie that names the version. */
function forgetVersionCookies(users: readonly User[]): void {
  for (const { client } of users) client.cookies.delete('limpet-version');
}

for (const { name, program, urlOf } of stores) {
  test.skipIf(!hasProgram(program))(`a canary's share takes no user who is signed in: ${name}`, async () => {
    const cluster = await startCluster({ nodes: 2, flags: ['--store', await urlOf()] });
    const signedIn = await createUsers(cluster.url, 10);
    await operate(cluster, 'canary', 'start', counterApp, '--share', '100');
    const fresh = await createUsers(cluster.url, 10);
    const expected = [...Array(10).fill('v1'), ...Array(10).fill('v2')];
    const users = [...signedIn, ...fresh];
    expect(await versionsSeen(cluster, users)).toEqual(expected);

    await operate(cluster, 'canary', 'share', 'v2', '50');
    forgetVersionCookies(users);
    expect(await versionsSeen(cluster, users)).toEqual(expected);

    await operate(cluster, 'canary', 'recall', 'v2');
    await operate(cluster, 'canary', 'start', counterApp, '--name', 'v3', '--share', '100');
    expect(await versionsSeen(cluster, users)).toEqual(Array(20).fill('v1'));
  });
}
