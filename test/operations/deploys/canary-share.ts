import { expect } from 'vitest';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { createUsers, type User } from '../../support/load/load.ts';
import { operate } from '../../support/operate.ts';
import { versionsSeen } from '../../support/versions.ts';

/** A browser that is closed keeps a session cookie with a `maxAge`, but not the cookie that names the version. */
function forgetVersionCookies(users: readonly User[]): void {
  for (const { client } of users) client.cookies.delete('limpet-version');
}

export async function expectShareSparesSignedInUsers(store: string): Promise<void> {
  const cluster = await startCluster({ nodes: 2, flags: ['--store', store] });
  const signedIn = await createUsers(cluster.url, 10);
  await operate(cluster, 'canary', 'start', counterApp, '--share', '100');
  const fresh = await createUsers(cluster.url, 10);
  const expected = [...Array(10).fill('v1'), ...Array(10).fill('v2')];
  const users = [...signedIn, ...fresh];
  expect(await versionsSeen(cluster, users)).toEqual(expected);

  await operate(cluster, 'canary', 'share', 'v2', '50');
  forgetVersionCookies(users);
  expect(await versionsSeen(cluster, users)).toEqual(expected);

  // The same name and file make the same cookie, which these users still have.
  await operate(cluster, 'canary', 'recall', 'v2');
  await operate(cluster, 'canary', 'start', counterApp, '--name', 'v2', '--share', '100');
  expect(await versionsSeen(cluster, users)).toEqual(Array(20).fill('v1'));
  expect(await versionsSeen(cluster, await createUsers(cluster.url, 2))).toEqual(['v2', 'v2']);

  await operate(cluster, 'canary', 'recall', 'v2');
  await operate(cluster, 'canary', 'start', counterApp, '--name', 'v3', '--share', '100');
  expect(await versionsSeen(cluster, users)).toEqual(Array(20).fill('v1'));
}
