import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { Client } from '../../support/client.ts';
import { startCluster, temporaryFolder } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { killEveryProcess, movedTo, savedFiles } from '../../support/full-stop.ts';
import { savedWordFor } from '../../support/shared-memory.ts';
import { waitUntil } from '../../support/wait-until.ts';

const container = ['--mount', '--pid', '--fork', '--kill-child', '--mount-proc'];

/** Runs a command in namespaces of its own, after the shell command `before`. Needs root. */
const apart =
  (namespaces: readonly string[], before = 'true') =>
  (command: readonly string[]) => ['unshare', ...namespaces, 'sh', '-c', `${before} && exec "$@"`, 'sh', ...command];

describe('a run directory that is seen from several namespaces', () => {
  test('refuses a second container and its commands, until the first is killed', async () => {
    const options = { folder: temporaryFolder(), nodes: 1, flags: ['--session-sync', '1s'] };
    const first = await startCluster({ ...options, through: apart(container) });
    const user = new Client(first.url);
    await user.post('/login', 'Ada');
    const second = await startCluster({ ...options, through: apart([...container, '--net']), waitReady: false });
    expect(await second.ended()).toBe(1);
    expect(second.output()).toContain('LIMPET_RUN_DIRECTORY_IN_USE');
    expect((await runLimpet(['stop', '--run-dir', first.runDir])).stderr).toContain('another container');
    await killEveryProcess(first);
    const third = await startCluster({ ...options, through: apart(container) });
    expect((await movedTo(third, user).get('/api/me')).json().name).toBe('Ada');
  });

  test('lets a shell save the sessions of a killed service with mounts of its own', async () => {
    const service = await startCluster({ nodes: 1, through: apart(['--mount']) });
    await new Client(service.url).post('/login', 'Ada');
    await killEveryProcess(service);
    expect((await runLimpet(['stop', '--run-dir', service.runDir])).stderr).toContain(
      `1 session ${savedWordFor(service.runDir)}`,
    );
    expect(savedFiles(service)).toEqual([expect.stringMatching(/^saved-/)]);
  });

  test('passes on all output of an app that prints more than its volume holds', async () => {
    const folder = temporaryFolder();
    mkdirSync(join(folder, '.limpet'));
    const through = apart(['--mount'], 'mount -t tmpfs -o size=4m,mode=700 none .limpet');
    const app = fileURLToPath(new URL('../../apps/cases/printing-app.mjs', import.meta.url));
    const cluster = await startCluster({ folder, app, nodes: 1, through });
    const client = new Client(cluster.url);
    for (let page = 0; page < 24; page += 1) {
      await client.get(`/${page}`);
      await waitUntil(() => cluster.output().includes(`end of /${page}`), { what: `the output of page ${page}` });
    }
    expect(cluster.output()).not.toContain('is full');
  });
});
