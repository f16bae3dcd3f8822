import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { limpetBin, startCluster } from '../../support/cluster.ts';
import { runCommand } from '../../support/command.ts';
import { isRunning } from '../../support/processes.ts';
import { waitUntil } from '../../support/wait-until.ts';

/**
 * What `docker run --read-only --tmpfs <run directory>` gives: the first process of its own, a root that cannot be written, and
 * a run directory in memory.
 */
const contained = (command: readonly string[]): readonly string[] => {
  const runDir = command[command.indexOf('--run-dir') + 1] ?? '';
  const script =
    'mkdir -p "$0" && mount -t tmpfs none "$0" && mount -o remount,bind,ro / && ! touch "$0/../x" && exec "$@"';
  return ['unshare', '--pid', '--fork', '--mount', '--mount-proc', 'sh', '-c', script, runDir, ...command];
};

const childrenOf = (pid: number): readonly number[] =>
  readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').trim().split(' ').map(Number);

test.skipIf(process.getuid?.() !== 0)(
  'as process 1 on a read-only root, Limpet leaves no zombies after kills, and stops gracefully at SIGTERM',
  async () => {
    const cluster = await startCluster({ nodes: 3, through: contained });
    const [first = 0] = childrenOf(cluster.supervisor.pid ?? 0);
    const inside = ['--target', String(first), '--mount', '--pid', process.execPath, limpetBin];
    const limpet = (...args: string[]) => runCommand('nsenter', [...inside, ...args, '--run-dir', cluster.runDir]);
    expect(JSON.parse((await limpet('status', '--json')).stdout).supervisor.pid).toBe(1);

    const client = new Client(cluster.url);
    for (const [before, node] of ['n1', 'n2', 'n3'].entries()) {
      await client.post('/api/counter');
      expect(await limpet('kill', node)).toMatchObject({ code: 0 });
      expect((await client.get('/api/counter')).json().count).toBe(before + 1);
      await cluster.settled();
    }
    client.close();
    await waitUntil(() => childrenOf(first).every(isRunning), { what: 'the dead to be reaped' });

    process.kill(first, 'SIGTERM');
    expect(await cluster.ended()).toBe(0);
    expect(cluster.events.map(({ event }) => event)).toEqual(expect.arrayContaining(['sessions-saved', 'stopped']));
    expect(cluster.events.find(({ event }) => event === 'sessions-saved')?.msg).toMatch(
      /^1 session kept only in memory/,
    );
  },
);
