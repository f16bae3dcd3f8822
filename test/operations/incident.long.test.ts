import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { endClusters, startCluster } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';
import { startReloadedApp } from './reloaded-app.ts';

let site: Awaited<ReturnType<typeof startReloadedApp>>;
beforeAll(async () => {
  site = await startReloadedApp();
});
afterAll(endClusters);

describe('limpet reload', () => {
  test('restarts nothing after a rollback, names the commands that load the code on disk, and works again after a restart', async () => {
    const { cluster, save, served, pids } = site;
    save('routes.mjs', "export default 'withdrawn';");
    await operate(cluster, 'deploy', '--over', '0s', '--keep-old', '1h');
    await operate(cluster, 'rollback');
    await waitUntil(async () => (await cluster.status()).nodes.length === 2);
    const before = await pids();
    expect(await operate(cluster, 'reload')).toMatch(/routes\.mjs has changed.*limpet deploy or limpet restart/);
    expect(await pids()).toEqual(before);

    await operate(cluster, 'restart');
    save('routes.mjs', "export default 'repaired';");
    await operate(cluster, 'reload');
    expect(await served()).toContain('repaired');
  });
});

describe('limpet logs', () => {
  test('goes on in a new file when the old one is deleted, and shows time and level after the stop', async () => {
    const { folder } = site;
    const app = join(folder, 'app.mjs');
    const own = await startCluster({ app, nodes: 1 });
    rmSync(join(own.runDir, 'logs', 'supervisor.log'));
    await operate(own, 'kill', 'n1');
    expect((await runLimpet(['start', app], { folder: own.folder })).code).toBe(1);
    await own.stop();
    const shown = await operate(own, 'logs', 'supervisor');
    expect(shown).toMatch(
      /^[\d-]{10} [\d:.]{12} warn {2}supervisor n\d died \(SIGKILL\)$[\s\S]*supervisor stopped after/m,
    );
    // The refused start was not this cluster's.
    expect(shown).not.toContain('[LIMPET_');
  });
});
