import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { useRealTimes } from '../../support/failure-times.ts';
import { hangMs, spanOf, waitUntil } from '../../support/wait-until.ts';
import { command, folderWith, startByDefault } from './app-folder.ts';

/** It throws if the file `broken` exists. If `migration` exists at its start, it listens only when `done` exists. */
const app = `const { existsSync } = require('node:fs');
if (existsSync('broken')) throw new Error('no database');
const listen = () => require('node:http').createServer((req, res) => res.end('ok')).listen(process.env.PORT);
const migrate = () => (existsSync('done') ? listen() : setTimeout(migrate, 20));
(existsSync('migration') ? migrate : listen)();`;

test('a request waits for a start that takes far longer than earlier ones, and not for an app that does not start', async () => {
  useRealTimes();
  const cluster = await startByDefault(folderWith(app));
  const mark = (file: string): void => writeFileSync(join(cluster.folder, file), '');
  mark('migration');
  await cluster.kill('n1');
  const waiting = fetchOnce(cluster.url, { timeoutMs: hangMs });
  await spanOf(15_000);
  mark('done');
  expect((await waiting).status).toBe(200);

  // The client's time is less than the wait for a start.
  mark('broken');
  await cluster.kill('n1');
  expect((await fetchOnce(cluster.url, { timeoutMs: hangMs })).status).toBe(503);
});

test('a restart waits for a migration beyond the ready timeout, and says how to end that', async () => {
  useRealTimes();
  const cluster = await startByDefault(folderWith(app));
  const migration = join(cluster.folder, 'migration');
  writeFileSync(migration, '');
  const restart = command(cluster, 'restart');
  await waitUntil(() => cluster.output().includes('keeps waiting'), { timeout: 2 * hangMs, every: 500 });
  await spanOf(2_000);
  expect((await cluster.status()).nodes).toMatchObject([{ incarnation: 2, health: 'starting' }]);
  rmSync(migration);
  expect((await command(cluster, 'restart', 'n1')).code).toBe(0);
  expect((await restart).stdout).toMatch(/may be migrating a database.*limpet restart n1/);
  expect((await fetchOnce(cluster.url)).body).toBe('ok');
});
