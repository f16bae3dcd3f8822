import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { askCluster, type Status } from '@limpet/supervisor';
import { expect } from 'vitest';
import {
  counterApp,
  type SpawnedCluster,
  type SpawnedClusterOptions,
  startCluster,
  temporaryFolder,
} from '../../support/cluster.ts';
import { createUsers } from '../../support/load/load.ts';
import { isRunning } from '../../support/processes.ts';
import { checkAll, killSupervisor, startAgain } from '../../support/takeover.ts';
import { statusEveryMs, waitUntil } from '../../support/wait-until.ts';

export const statusOf = ({ runDir }: SpawnedCluster): Promise<Status> => askCluster(runDir, 'status', null);
export async function beginUpgrade(former: SpawnedCluster, options: SpawnedClusterOptions): Promise<SpawnedCluster> {
  await killSupervisor(former);
  const next = await startAgain(former, { ...options, waitReady: false });
  await waitUntil(() => next.url !== '', { what: 'the takeover' });
  await askCluster(next.runDir, 'upgrade', null);
  return next;
}

/** Resolves when the upgrade is at this step, or has failed. */
export const reach = (cluster: SpawnedCluster, step: string): Promise<Status> =>
  waitUntil(
    async () => {
      const status = await statusOf(cluster);
      return status.upgrade?.step === step || status.upgrade?.failure !== undefined ? status : null;
    },
    { every: statusEveryMs, what: `the step ${step}` },
  ) as Promise<Status>;

/** An upgrade fails at an app that no longer starts, and the next one succeeds after the repair. */
export async function expectOldWorkerUntilRepair(nodes: number): Promise<void> {
  const folder = temporaryFolder();
  const [app, broken] = [join(folder, 'app.mjs'), join(folder, 'broken')];
  writeFileSync(
    app,
    `import { existsSync } from 'node:fs';
    if (existsSync('broken')) throw new Error('built for another Node');
    await import(${JSON.stringify(counterApp)});`,
  );
  const options = { app, nodes, folder };
  const first = await startCluster(options);
  const last = (await statusOf(first)).nodes.at(-1)?.pid;
  const users = await createUsers(first.url, 10);
  writeFileSync(broken, '');
  const second = await beginUpgrade(first, options);
  const failed = await reach(second, 'done');
  expect(failed.upgrade).toMatchObject({
    step: nodes === 1 ? 'trial' : 'workers',
    failure: expect.stringContaining('Error: built for another Node'),
  });
  expect(JSON.stringify(await second.status())).not.toContain('built for another Node');
  expect(failed.nodes.at(-1)).toMatchObject({ pid: last, health: 'alive' });
  await checkAll(users);

  rmSync(broken);
  const done = await reach(await beginUpgrade(second, options), 'done');
  expect([done.upgrade?.failure, done.ring.length, isRunning(Number(last))]).toEqual([undefined, nodes, false]);
  await checkAll(users);
}
