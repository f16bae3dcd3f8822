import { spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { counterApp, startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { isRunning, killAll } from '../../support/processes.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';

const env = {
  NODE_OPTIONS: `--require="${fileURLToPath(new URL('../../fixtures/platforms/as-macos.cjs', import.meta.url))}"`,
};

describe('under the imitation of macOS', () => {
  test('starts without a warning, survives a kill, and says how to end what a dead supervisor has left', async () => {
    const cluster = await startCluster({ nodes: 2, env });
    expect(cluster.events.filter(({ event }) => event === 'warning')).toEqual([]);
    const client = new Client(cluster.url);
    const count = async () => (await client.get('/api/counter')).json().count;
    await client.post('/api/counter');
    const primary = await waitUntil(async () =>
      (await cluster.status()).nodes.find(({ sessions }) => sessions.primary === 1),
    );
    await cluster.kill(primary?.id ?? '');
    expect(await count()).toBe(1);
    await cluster.settled();

    cluster.supervisor.kill('SIGKILL');
    await cluster.ended();
    expect(await count()).toBe(1);
    client.close();
    const limpet = (...args: string[]) => runLimpet(args, { folder: cluster.folder, env });
    const { stderr } = await limpet('status');
    expect(stderr).toContain('limpet stop` stops them');
    expect(stderr).not.toContain('takes them over');
    const again = await limpet('start', counterApp, '--port', '0', '--admin-port', '0', '--log', 'pretty');
    expect([again.code, again.stderr + again.stdout]).toEqual([1, expect.stringContaining('LIMPET_ORPHANS')]);
    expect(await limpet('stop')).toMatchObject({ code: 0, stdout: expect.stringContaining('b1, n') });
    await waitUntil(() => cluster.pids().length === 0, { what: 'the end of all processes' });
  });

  test('takes no other program for a process of a cluster that has had its pid', async () => {
    const { folder, runDir, supervisor, pids } = await startCluster({ nodes: 1, env });
    killAll([supervisor.pid ?? Number.NaN, ...pids()]);
    await waitUntil(() => pids().length === 0);
    // `ps` tells start times in whole seconds.
    await spanOf(1_100);
    const other = spawn('sleep', ['600']);
    onTestFinished(() => void other.kill());
    for (const name of ['cluster.json', 'processes.json', 'lock']) {
      const text = readFileSync(join(runDir, name), 'utf8');
      writeFileSync(join(runDir, name), text.replace(/(^|"pid":)\d+/g, `$1${other.pid}`));
    }
    await runLimpet(['stop'], { folder, env });
    const next = await startCluster({ folder, nodes: 1, env });
    expect(await next.stop()).toBe(0);
    expect(isRunning(other.pid ?? 0)).toBe(true);
  });
});
