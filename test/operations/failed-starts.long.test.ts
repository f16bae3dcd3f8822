import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { fetchAdmin } from '../support/status.ts';
import { waitUntil } from '../support/wait-until.ts';

const app = fileURLToPath(new URL('../apps/starting/migrating.cjs', import.meta.url));
const flags = ['--ready-timeout', '6s'];

type InFolder = Pick<SpawnedCluster, 'folder'>;

function mark({ folder }: InFolder, ...files: string[]): void {
  for (const file of files) writeFileSync(join(folder, file), '');
}
function unmark({ folder }: InFolder, ...files: string[]): void {
  for (const file of files) rmSync(join(folder, file));
}
const startsOf = ({ folder }: InFolder): string[] => readFileSync(join(folder, 'starts'), 'utf8').trim().split('\n');
const run = ({ runDir }: SpawnedCluster, ...words: string[]) => runLimpet([...words, '--run-dir', runDir]);
const pidsOf = async (cluster: SpawnedCluster) => (await cluster.status()).nodes.map(({ pid }) => pid);
const failure = (text: string | RegExp) => ({ code: 1, stderr: expect.stringMatching(text) });

describe('code that cannot start', () => {
  test('stops a restart at the first node, fails an undrain, and is replaced by the next restart', async () => {
    const cluster = await startCluster({ app, nodes: 3 });
    await operate(cluster, 'drain', 'n3');
    const [, second] = await pidsOf(cluster);
    mark(cluster, 'throws');
    const stopped = 'stopped at n1, and has not reached n2: n1 does not start: Error: no such table';
    expect(await run(cluster, 'restart')).toMatchObject(failure(stopped));
    expect(await run(cluster, 'undrain', 'n3')).toMatchObject(failure('n3 does not start: Error: no such table'));
    expect([(await pidsOf(cluster))[1], (await fetchOnce(cluster.url)).status]).toEqual([second, 200]);
    // The app's error may contain secrets.
    expect((await fetchAdmin(cluster.adminUrl, '/api/status')).body).not.toContain('no such table');

    unmark(cluster, 'throws');
    expect(await operate(cluster, 'restart')).toContain('all nodes were restarted');
    await cluster.settled();
    expect(await pidsOf(cluster)).not.toContain(second);
  });

  test('is reported with its first error, not with the lock that this has left', async () => {
    const cluster = await startCluster({ app, nodes: 1 });
    mark(cluster, 'pending', 'halfway');
    const both = /does not start: Error: duplicate column \(at its latest start: Error: the migrations are locked\)/;
    expect(await run(cluster, 'restart', 'n1', '--no-trial')).toMatchObject(failure(both));
  });
});

describe('a migration that outlasts --ready-timeout', () => {
  test('fails a deploy, but may finish, and no other worker starts into it', async () => {
    const cluster = await startCluster({ app, nodes: 2, flags });
    mark(cluster, 'pending');
    const deploy = run(cluster, 'deploy');
    await waitUntil(() => cluster.output().includes('Limpet has sent it SIGTERM'));
    await operate(cluster, 'status');
    unmark(cluster, 'pending');
    expect(await deploy).toMatchObject(failure(/within 6 s \(--ready-timeout\), but only later/));
    expect((await deploy).stdout).toMatch(/n3 has \d s left to get ready.*\nwarning: n3 is not ready: it did not/s);
    expect([existsSync(join(cluster.folder, 'lock')), startsOf(cluster)]).toEqual([false, ['n1', 'n2', 'n3']]);
    expect(await operate(cluster, 'deploy', '--over', '0s')).toContain('v2 serves all users');
  });

  test('is killed in the end if the app does not react, and the start fails with that cause', async () => {
    const folder = temporaryFolder();
    mark({ folder }, 'pending');
    const cluster = await startCluster({ app, folder, nodes: 2, flags: ['--ready-timeout', '15s'], waitReady: false });
    expect([await cluster.ended(), startsOf(cluster)]).toEqual([1, ['n1']]);
    expect(cluster.events.find(({ event }) => event === 'all-failed')?.['reason']).toMatch(
      /--ready-timeout\)\. Limpet killed it 15 s after SIGTERM.*check that migration and its lock/,
    );
  });

  test('gives the app its SIGTERM in a restart of the only node, which stays down until the next restart', async () => {
    const cluster = await startCluster({ app, nodes: 1, flags });
    mark(cluster, 'pending', 'handles');
    expect(await run(cluster, 'restart')).toMatchObject(failure(/\(--ready-timeout\)\. It exited after SIGTERM/));
    expect((await cluster.status()).nodes).toMatchObject([{ givenUp: true }]);
    unmark(cluster, 'pending', 'lock');
    await operate(cluster, 'restart');
    expect([(await fetchOnce(cluster.url)).status, startsOf(cluster)]).toEqual([200, ['n1', 'n1', 'n1']]);
  });
});
