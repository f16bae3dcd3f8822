import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { expectJob, JobSite, replaced } from './job-site.ts';

test('the jobs are those of the release that serves, and a drain outlasts a release without its job', async () => {
  const site = new JobSite();
  /** Only this release has the job's file under this name, so the line of any other release would fail. */
  const configure = (release: string, ...others: string[]): void => {
    writeFileSync(join(site.folder, release, `${release}.cjs`), "require('./job.cjs');");
    const job = [`worker: node ${release}.cjs worker`, ...others];
    writeFileSync(join(site.folder, release, 'limpet.config.json'), JSON.stringify({ job }));
  };
  const mailer = 'mailer: sleep 1000';
  configure('one', mailer);
  const cluster = await site.start({ flags: ['--keep-old', '1h'], hasReleaseConfig: true });
  const listJobs = async () => (await cluster.status()).jobs?.map(({ id, state }) => `${id} ${state}`);
  const deploy = () => operate(cluster, 'deploy', '--over', '0s');
  await site.next('worker begins one');
  await operate(cluster, 'drain', 'mailer');

  site.release('two');
  configure('two');
  await deploy();
  await site.next(...replaced('one', 'two'));
  await expect.poll(listJobs).toEqual(['worker running']);

  // The link still points to the withdrawn release, whose file a reload reads.
  await operate(cluster, 'rollback');
  await site.next(...replaced('two', 'one'));
  const { stdout: reloaded } = await runLimpet(['reload', '--run-dir', cluster.runDir]);
  expect(reloaded).toContain(`configuration file: ${join(site.folder, 'two/limpet.config.json')}`);
  expect(reloaded).not.toContain('--job');
  await expectJob(cluster, 'mailer', { state: 'drained' });
  await expectJob(cluster, 'worker', { state: 'running' });

  site.release('three');
  configure('three', mailer);
  await operate(cluster, 'restart');
  await site.next(...replaced('one', 'three'));
  expect(await listJobs()).toEqual(['mailer drained', 'worker running']);
}, 180_000);
