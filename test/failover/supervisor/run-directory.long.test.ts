import { readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { type SpawnedCluster, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { movedTo } from '../../support/full-stop.ts';
import { waitUntil } from '../../support/wait-until.ts';

const isRenewed = ({ events }: SpawnedCluster): boolean =>
  events.some(({ msg }) => String(msg).includes('has been recreated'));

test.each([
  ['without', []],
  ['with', ['--session-sync', '1s']],
])(
  'commands, restarts of dead nodes and a saving stop work after the run directory is deleted %s the session log',
  async (_, flags) => {
    const cluster = await startCluster({ nodes: 2, flags });
    const { runDir } = cluster;
    const limpet = (...args: readonly string[]) => runLimpet([...args, '--run-dir', runDir]);
    const user = new Client(cluster.url);
    await user.post('/login', 'Ada');
    const secrets = () => ['keys', 'admin-token'].map((name) => readFileSync(join(runDir, name), 'utf8'));
    const before = secrets();

    // In one step: the cluster may write there again before a slow deletion is over.
    renameSync(runDir, `${runDir}.gone`);
    rmSync(`${runDir}.gone`, { recursive: true });
    const status = await limpet('status');
    expect([status.code, status.stderr]).toEqual([0, '']);
    expect(isRenewed(cluster)).toBe(true);
    expect(secrets()).toEqual(before);
    await waitUntil(() => readdirSync(join(runDir, 'sockets')).filter((name) => name.endsWith('.http')).length === 2, {
      what: 'the sockets of both nodes',
    });
    const logs = (await cluster.status()).sessionLog?.folder ?? '';
    await waitUntil(() => readdirSync(logs).length === 2, { what: 'the logs of both nodes' });
    // Over the new sockets: a request past the balancer, then new processes.
    expect((await limpet('curl', 'n2', '/api/me')).code).toBe(0);
    for (const node of ['n1', 'n2']) {
      await cluster.kill(node);
      await cluster.settled();
      expect((await user.get('/api/me')).json().name).toBe('Ada');
    }
    expect((await limpet('stop')).code).toBe(0);
    const next = await startCluster({ folder: cluster.folder, nodes: 2 });
    expect((await movedTo(next, user).get('/api/me')).json().name).toBe('Ada');
  },
);

test('limpet stop ends what is left when the run directory and the supervisor are both gone', async () => {
  const cluster = await startCluster({ nodes: 2 });
  cluster.supervisor.kill('SIGKILL');
  await waitUntil(() => cluster.supervisor.signalCode === 'SIGKILL', { what: 'the end of the supervisor' });
  rmSync(cluster.runDir, { recursive: true });
  const { code, stderr } = await runLimpet(['stop', '--run-dir', cluster.runDir]);
  expect([code, stderr]).toEqual([0, '']);
  await waitUntil(() => cluster.pids().length === 0, { what: 'every process to end' });
});
