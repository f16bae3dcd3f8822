import { userInfo } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { HeldJobs } from '../../../packages/service/src/install/held-jobs.ts';
import { repositoryRoot } from '../../repository/tree.ts';
import { operate } from '../../support/operate.ts';
import { JobSite, workerLine } from './job-site.ts';

test.runIf(process.platform === 'linux')(
  "the install of a second site waits for the first one's scheduled run, or gives up and leaves the jobs as they were",
  async () => {
    const site = new JobSite();
    const nightly = '0 0 29 2 * node job.cjs report';
    site.list(`mail: ${workerLine}`, `backup: ${nightly}`, `idle: ${nightly} 0`, `off: ${nightly} 1`);
    const cluster = await site.start({ nodes: 1 });
    await site.next('worker begins one');
    await operate(cluster, 'drain', 'off');
    site.hold();
    await operate(cluster, 'restart', 'backup');
    await site.next('report begins one');
    const states = async () =>
      Object.fromEntries((await cluster.status()).jobs?.map((job) => [job.id, job.isDrained ?? job.state]) ?? []);
    const service = {
      name: 'shop',
      user: userInfo().username,
      folder: site.folder,
      hasReleases: false,
      runDir: cluster.runDir,
      node: process.execPath,
      command: join(repositoryRoot, 'bin/limpet.js'),
      start: { words: [], rest: [], flags: {} },
    };

    await expect(new HeldJobs(service, () => {}).hold(1)).rejects.toThrow(
      /would abort the run of backup.*limpet kill backup --service shop\nNothing was changed/,
    );
    expect(await states()).toEqual({ mail: 'running', backup: 'running', idle: 'waiting', off: true });

    const said: string[] = [];
    const held = new HeldJobs(service, (line) => {
      said.push(line);
      site.letGo();
    });
    await held.hold();
    await site.next('report ends one');
    expect(await states()).toEqual({ mail: 'running', backup: true, idle: true, off: true });
    await held.release();
    expect(await states()).toEqual({ mail: 'running', backup: 'waiting', idle: 'waiting', off: true });
    expect(said).toEqual([expect.stringContaining('To abort that run: limpet kill backup --service shop')]);
  },
  180_000,
);
