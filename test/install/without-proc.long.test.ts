import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { counterApp, startCluster } from '../support/cluster.ts';
import { runCommand } from '../support/command.ts';
import { waitUntil } from '../support/wait-until.ts';

const asMacos = {
  NODE_OPTIONS: `--import=${fileURLToPath(new URL('../fixtures/as-macos.mjs', import.meta.url))}`,
  // A Node with shared libraries finds them through /proc.
  LD_LIBRARY_PATH: join(process.execPath, '../../lib'),
};

/** In a mount namespace of its own, where /proc is empty. */
const withoutProc = (command: readonly string[]): readonly string[] => [
  ...['unshare', '--mount', 'sh', '-c', 'mount -t tmpfs none /proc && exec "$@"', 'sh'],
  ...command,
];

test.skipIf(process.getuid?.() !== 0)(
  'without /proc, as on macOS: kills are survived; what a dead supervisor has left serves on, is named, and can be ended',
  async () => {
    const cluster = await startCluster({ nodes: 3, env: asMacos, through: withoutProc });
    const client = new Client(cluster.url);
    const count = async () => (await client.get('/api/counter')).json().count;
    for (const [before, node] of ['n1', 'n2', 'n3'].entries()) {
      await client.post('/api/counter');
      await cluster.kill(node);
      expect(await count()).toBe(before + 1);
      await cluster.settled();
    }

    cluster.supervisor.kill('SIGKILL');
    await cluster.ended();
    expect(await count()).toBe(3);
    client.close();
    const limpet = (...args: string[]) => {
      const bin = fileURLToPath(new URL('../../packages/limpet/bin/limpet.js', import.meta.url));
      const [program = '', ...rest] = withoutProc([process.execPath, bin, ...args, '--run-dir', cluster.runDir]);
      return runCommand(program, rest, { folder: cluster.folder, env: asMacos });
    };
    const again = await limpet('start', counterApp, '--port', '0', '--admin-port', '0', '--log', 'pretty');
    expect([again.code, again.stderr + again.stdout]).toEqual([1, expect.stringContaining('LIMPET_ORPHANS')]);
    expect(await limpet('stop')).toMatchObject({ code: 0, stdout: expect.stringContaining('b1, n') });
    await waitUntil(() => cluster.pids().length === 0, { what: 'the end of all processes' });
  },
);
