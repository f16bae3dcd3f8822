import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { askCluster } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { counterApp, startCluster, temporaryFolder } from '../../support/cluster.ts';
import { beginUpgrade, expectOldWorkerUntilRepair, reach } from './upgrade-steps.ts';

test('with two nodes, an app that no longer starts leaves an old worker serving, until it is repaired', () =>
  expectOldWorkerUntilRepair(2));

test('a restart during the trial of an upgrade is no fault of the app', async () => {
  const folder = temporaryFolder();
  const [app, slow] = [join(folder, 'app.mjs'), join(folder, 'slow')];
  const waiting = `import { existsSync } from 'node:fs';
    while (existsSync('slow')) await new Promise((resolve) => setTimeout(resolve, 20));
    await import(${JSON.stringify(counterApp)});`;
  writeFileSync(app, waiting);
  const options = { app, nodes: 1, folder };
  const first = await startCluster(options);
  writeFileSync(slow, '');
  const second = await beginUpgrade(first, options);
  await reach(second, 'trial');
  await askCluster(second.runDir, 'restart', {});
  rmSync(slow);
  expect((await reach(second, 'done')).upgrade?.failure).toBeUndefined();
});
