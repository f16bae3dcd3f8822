import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../support/client.ts';
import { startCluster, temporaryFolder } from '../support/cluster.ts';
import { operate } from '../support/operate.ts';
import { waitUntil } from '../support/wait-until.ts';
import { appOf, restarts, startWatching } from './watched-app.ts';

test('says what it waits for when the app does not listen, and starts again at the next save', async () => {
  const { cluster, save } = await startWatching('setInterval(() => {}, 1000)', false);
  await waitUntil(() => cluster.output().includes('Limpet waits until it calls listen(process.env.PORT)'));
  expect(cluster.events.filter(({ event }) => event === 'start-failed')).toEqual([]);
  save(appOf('mended'));
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'mended');
  expect(cluster.output()).not.toMatch(/n\d is not ready/);
  save(appOf('changed'));
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'changed');
});

test('applies a save at once while the code of the last save does not listen', async () => {
  const { cluster, save } = await startWatching(appOf('first'));
  save("require('node:fs').writeFileSync('began', ''); setInterval(() => {}, 1000)");
  await waitUntil(() => existsSync(join(cluster.folder, 'began')));
  save(appOf('mended'));
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'mended');
  expect(cluster.output()).not.toMatch(/n\d is not ready/);
});

test('does not restart for a module that the app generates at each start', async () => {
  const generator = `require('node:fs').writeFileSync('routes.cjs', '//' + process.pid); require('./routes.cjs');`;
  const { cluster, save } = await startWatching(generator + appOf('first'));
  save(generator + appOf('second'));
  await waitUntil(() => restarts(cluster) === 2);
  save(generator + appOf('third'));
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'third');
  expect(cluster.output().match(/[\w. ]+ changed:/g)).toEqual(['app.cjs changed:', 'app.cjs changed:']);
});

test('starts an app whose child process generates a module at each start', async () => {
  const generator = `require('node:child_process').execSync('echo "// $$" > built.cjs'); require('./built.cjs');`;
  // It listens only when a start has been ended, and late enough for the watch to see the module again.
  const { cluster } = await startWatching(
    `${generator} const timer = setInterval(() => {
      if (!require('node:fs').existsSync('may-listen')) return;
      clearInterval(timer);
      ${appOf('built')}
    }, 1000);`,
    false,
  );
  await waitUntil(() => cluster.output().includes('tries to start it again'));
  writeFileSync(join(cluster.folder, 'may-listen'), '');
  await waitUntil(async () => (await fetchOnce(cluster.url)).body === 'built');
});

test('finds nothing to reload after a restart or a deploy has applied a change of the app', async () => {
  const folder = temporaryFolder();
  writeFileSync(join(folder, 'app.cjs'), appOf('first'));
  const cluster = await startCluster({ folder, app: 'app.cjs', nodes: 1 });
  for (const command of [['restart'], ['deploy', 'app.cjs', '--over', '0s']]) {
    writeFileSync(join(folder, 'app.cjs'), appOf(command.join(' ')));
    await operate(cluster, ...command);
    expect(await operate(cluster, 'reload')).toContain('nothing has changed');
  }
});
