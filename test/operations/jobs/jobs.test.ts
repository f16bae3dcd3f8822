import { realpathSync } from 'node:fs';
import { expect, test } from 'vitest';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { expectJob, JobSite, replaced, workerLine } from './job-site.ts';

test('the owner restarts, drains and kills jobs by their names, runs a command as a job would, and a stop ends what a run has left', async () => {
  const site = new JobSite();
  site.list(`mail-out: ${workerLine}`, 'backup: 0 0 29 2 * node job.cjs report', '0 0 29 2 * node job.cjs worker &');
  const cluster = await site.start({ nodes: 1 });
  await site.next('worker begins one');
  await operate(cluster, 'restart', 'mail-out');
  await site.next(...replaced('one', 'one'));
  await operate(cluster, 'drain', 'mail-out');
  await site.next('worker closes one', 'worker ends one');
  expect(await operate(cluster, 'logs', 'mail-out', '--raw')).toMatch(
    /^limpet: mail-out starts at \d.*\nhello from v1/,
  );

  const run = (line: string) =>
    runLimpet(['run', line, '--run-dir', cluster.runDir], { env: { DATABASE_URL: 'stray', TERM: 'vt52' } });
  expect(await run('echo "$(pwd -P) $SITE $TERM [$DATABASE_URL]"; exit 7')).toMatchObject({
    code: 7,
    stdout: `${realpathSync(site.folder)}/one ${site.folder} vt52 []\n`,
  });

  site.hold();
  await operate(cluster, 'restart', 'backup');
  const backup = await site.next('report begins one');
  await operate(cluster, 'kill', 'backup');
  expect(isRunning(backup)).toBe(false);
  await expectJob(cluster, 'backup', { state: 'waiting', lastEnd: { how: 'SIGKILL', hasFailed: true } });
  site.letGo();

  await operate(cluster, 'restart', 'j1');
  const left = await site.next('worker begins one');
  await expectJob(cluster, 'j1', { state: 'waiting', lastEnd: { how: 'exit 0' } });
  await expectJob(cluster, 'mail-out', { state: 'drained', restarts: 1 });
  expect(isRunning(left)).toBe(true);
  await cluster.stop();
  await site.next('worker closes one', 'worker ends one');
});
