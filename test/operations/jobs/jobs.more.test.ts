import { expect, test } from 'vitest';
import { fetchOnce } from '../../support/client.ts';
import { OpenApiCoverage } from '../../support/openapi.ts';
import { operate } from '../../support/operate.ts';
import { isRunning } from '../../support/processes.ts';
import { killSupervisor } from '../../support/reattachment.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { expectJob, JobSite, replaced, workerLine } from './job-site.ts';

test('a worker and a scheduled job run once through a death, a reattachment, a deploy and a stop, and the owner sees them', async () => {
  const site = new JobSite();
  site.list(workerLine, '0 0 29 2 * node job.cjs report 3');
  const flags = ['--server-names', '127.0.0.1'];
  let cluster = await site.start({ flags });
  const first = await site.next('worker begins one');
  await cluster.kill('n1');
  await cluster.settled();
  process.kill(first, 'SIGKILL');
  await site.next('worker begins one');
  expect(await operate(cluster, 'logs', 'j1')).toContain('hello from v1');

  // The supervisor dies while the worker is finishing its work, and when the worker's shell has ended.
  site.hold();
  const restart = operate(cluster, 'restart', 'j1').catch(() => {});
  await site.next('worker closes one');
  await expectJob(cluster, 'j1', { state: 'stopping' });
  await killSupervisor(cluster);
  await restart;
  cluster = await site.start({ flags });
  await expectJob(cluster, 'j1', { state: 'stopping', restarts: 1 });
  site.letGo();
  await site.next('worker ends one', 'worker begins one');

  await operate(cluster, 'restart', 'j2');
  await site.next('report begins one', 'report ends one');
  await expectJob(cluster, 'j2', { state: 'waiting', lastEnd: { how: 'exit 3' } });
  const status = await operate(cluster, 'status');
  expect(status).toMatch(/^j1 +\d+ +running +\d+ s +2 +\d+ MiB .* node job\.cjs worker/m);
  expect(status).toMatch(/^j2 +- +waiting .* exit 3, .* \d{4}-02-29 00:00 /m);
  expect(status).toContain('warning: the last run of j2 has failed (exit 3)');
  expect((await fetchAdmin(cluster.adminUrl, '/metrics')).body).toContain('limpet_job_failing{process="j2"} 1');
  expect((await fetchAdmin(cluster.adminUrl, '/api/status')).body).not.toContain('job.cjs');
  const api = new OpenApiCoverage(new URL('../../../docs/openapi.json', import.meta.url));
  expect(api.checkValue('/components/schemas/Status', await cluster.status())).toBeNull();

  site.release('two');
  await operate(cluster, 'deploy', '--over', '0s');
  const last = await site.next(...replaced('one', 'two'));

  // A site with a domain serves until its worker has finished.
  site.hold();
  const stopped = operate(cluster, 'stop');
  await site.next('worker closes two');
  await waitUntil(() => cluster.output().includes('the stop waits for j1 to exit'), { what: 'the notice' });
  expect((await fetchOnce(cluster.url)).status).toBe(200);
  site.letGo();
  await stopped;
  await site.next('worker ends two');
  expect(isRunning(last)).toBe(false);
});
