import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { startCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { eventOf } from '../../support/full-stop.ts';
import { createUsers } from '../../support/load/load.ts';
import { savedWordFor } from '../../support/shared-memory.ts';

test.each([
  { when: 'right after the first session has begun', isKilled: false, told: /^1 session not saved: ENOTDIR/ },
  // The count is known only if the next worker has been very quick.
  {
    when: 'while no worker can count the sessions',
    isKilled: true,
    told: /^(?:1 session|sessions) not saved: ENOTDIR/,
  },
])('reports a failed save, and exits with 1, at a stop $when', async ({ isKilled, told }) => {
  const cluster = await startCluster({ nodes: 1 });
  const worker = Number((await cluster.status()).nodes[0]?.pid);
  rmSync(join(cluster.runDir, 'sessions'), { recursive: true, force: true });
  writeFileSync(join(cluster.runDir, 'sessions'), 'not a folder');
  await createUsers(cluster.url, 1);
  if (isKilled) process.kill(worker, 'SIGKILL');
  cluster.supervisor.kill('SIGTERM');
  expect(await cluster.ended()).toBe(1);
  expect(eventOf(cluster, 'sessions-saved')?.msg).toMatch(told);
  rmSync(join(cluster.runDir, 'sessions'));
  expect((await runLimpet(['stop', '--run-dir', cluster.runDir])).stderr).toContain(
    `1 session ${savedWordFor(cluster.runDir)}`,
  );
});
