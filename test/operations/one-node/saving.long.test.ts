import { appendFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { killSupervisor } from '../../support/takeover.ts';
import { spanOf, waitUntil } from '../../support/wait-until.ts';
import { command, folderWith, serve, startByDefault } from './app-folder.ts';

test('an app has more than two seconds to save, also in a stop without a supervisor', async () => {
  const saving = `process.on('SIGTERM', () => setTimeout(() => process.exit(require('node:fs').writeFileSync('saved', '')), 2_500));`;
  const cluster = await startByDefault(folderWith(serve + saving));
  await killSupervisor(cluster);
  expect((await command(cluster, 'stop')).code).toBe(0);
  expect(existsSync(join(cluster.folder, 'saved'))).toBe(true);
});

test('--watch restarts once, although the app saves through open() when it ends', async () => {
  const saving = `process.on('SIGTERM', async () => {
  const file = await require('node:fs/promises').open('db.json', 'w');
  await file.writeFile(String(Date.now()));
  process.exit();
});`;
  const folder = folderWith(serve + saving);
  writeFileSync(join(folder, 'db.json'), '0');
  const cluster = await startByDefault(folder, { flags: ['--preset', 'development'] });
  const restarts = (): number => cluster.events.filter(({ change }) => change === 'restarted').length;
  appendFileSync(join(folder, 'app.cjs'), '\n');
  await waitUntil(() => restarts() === 1);
  const { body: pid } = await fetchOnce(cluster.url);
  expect(readFileSync(join(folder, 'db.json'), 'utf8')).not.toBe('0');
  // As if the watch saw that save only after the new worker has started.
  appendFileSync(join(folder, 'db.json'), '\n');
  await spanOf(2_000);
  expect([restarts(), (await fetchOnce(cluster.url)).body]).toEqual([1, pid]);
});
