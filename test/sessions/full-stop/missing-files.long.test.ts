import { execFileSync } from 'node:child_process';
import { readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { killEveryProcess, movedTo } from '../../support/full-stop.ts';
import { waitUntil } from '../../support/wait-until.ts';

const logsOf = async (cluster: SpawnedCluster): Promise<string> => (await cluster.status()).sessionLog?.folder ?? '';

/** In one step: the cluster may write there again before a slow deletion is over. */
function remove(folder: string): void {
  renameSync(folder, `${folder}.gone`);
  rmSync(`${folder}.gone`, { recursive: true });
}

/** Resolves when every node has counted the users, as their primary or buddy. So it has read the logs. */
async function signIn(cluster: SpawnedCluster, count: number): Promise<readonly Client[]> {
  const users = Array.from({ length: count }, () => new Client(cluster.url));
  await Promise.all(users.map((user) => user.post('/login', 'Ada')));
  const isCounted = async () =>
    (await cluster.status()).nodes.every(({ sessions }) => sessions.primary + sessions.buddy === count);
  await waitUntil(isCounted, { what: 'every node to count all sessions' });
  return users;
}

const namesOf = (users: readonly Client[]) =>
  Promise.all(users.map(async (user) => (await user.get('/api/me')).json().name));

describe('a deleted session log', () => {
  test('is restored by the buddy of a node that is killed before it notices, and a stop saves it', async () => {
    const cluster = await startCluster({ nodes: 2 });
    const [users, logs] = [await signIn(cluster, 20), await logsOf(cluster)];
    await cluster.kill('n1', 'SIGKILL', async () => remove(dirname(logs)));
    expect(await cluster.settled()).toMatchObject({ lost: 0, lostIsExact: true });
    remove(dirname(logs));
    expect(await cluster.stop()).toBe(0);
    const next = await startCluster({ folder: cluster.folder, nodes: 1 });
    expect(await namesOf(users.map((user) => movedTo(next, user)))).toEqual(users.map(() => 'Ada'));
  });

  test('counts as lost with the last node, and is named by the start after a kill of all processes', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const [, logs] = [await signIn(cluster, 5), await logsOf(cluster)];
    await cluster.kill('n1', 'SIGSTOP');
    await cluster.kill('n1', 'SIGKILL', async () => remove(dirname(logs)));
    expect(await cluster.settled()).toMatchObject({ lost: 5, lostIsExact: false });
    await killEveryProcess(cluster);
    for (const name of readdirSync(logs)) remove(join(logs, name));
    const next = await startCluster({ folder: cluster.folder, nodes: 1 });
    expect(next.output()).toContain('are missing (n1.2)');
  });
});

describe('a mistake of the operator', () => {
  test('loses no session by one start with another secret, or by a stop in a copy of the project', async () => {
    const file = join(temporaryFolder(), 'secret');
    writeFileSync(file, 'the secret that the sessions were signed with\n', { mode: 0o600 });
    const right = { folder: temporaryFolder(), nodes: 1, flags: ['--secret-file', file] };
    const first = await startCluster(right);
    const users = await signIn(first, 2);
    await first.stop();
    const wrong = await startCluster({ ...right, flags: [] });
    expect(await namesOf(users.map((user) => movedTo(wrong, user)))).toEqual([null, null]);
    await wrong.stop();
    const cluster = await startCluster(right);
    const copy = join(temporaryFolder(), '.limpet');
    execFileSync('cp', ['-a', cluster.runDir, copy]);
    expect((await runLimpet(['stop', '--run-dir', copy])).stderr).toContain('LIMPET_NO_CLUSTER');
    expect(await namesOf(users.map((user) => movedTo(cluster, user)))).toEqual(['Ada', 'Ada']);
  });

  test('fails the start when the permission model keeps the nodes from the log', async () => {
    const folder = temporaryFolder();
    const has = (flag: string) => process.allowedNodeEnvironmentFlags.has(flag);
    const permissions = [has('--permission') ? '--permission' : '--experimental-permission', '--allow-fs-read=*'];
    permissions.push(`--allow-fs-write=${join(folder, '.limpet', '*')}`, ...['--allow-net'].filter(has));
    const flags = ['--session-log', join(folder, 'log'), '--node-args', permissions.join(' ')];
    const cluster = await startCluster({ folder, nodes: 1, flags, waitReady: false });
    expect(await cluster.ended(60_000)).toBe(1);
    expect(cluster.output()).toContain(`LIMPET_SESSION_LOG: the session log cannot be opened in ${folder}`);
    expect(cluster.output()).toContain(`--allow-fs-write=${join(folder, 'log', '*')}`);
  });
});
