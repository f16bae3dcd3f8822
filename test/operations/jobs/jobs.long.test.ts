import { mkdirSync, renameSync, rmdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import type { SpawnedCluster } from '../../support/cluster.ts';
import { runLimpet } from '../../support/command.ts';
import { operate } from '../../support/operate.ts';
import { isRunning, killAll } from '../../support/processes.ts';
import { killSupervisor } from '../../support/reattachment.ts';
import { fetchAdmin } from '../../support/status.ts';
import { waitUntil } from '../../support/wait-until.ts';
import { expectJob, JobSite, replaced, workerLine } from './job-site.ts';

const rareLine = '0 0 29 2 * node job.cjs report';
const printed = (cluster: SpawnedCluster, text: string) =>
  waitUntil(() => cluster.output().includes(text), { what: text });

async function startWorker(...args: Parameters<JobSite['start']>) {
  const site = new JobSite();
  site.list(workerLine, rareLine);
  const cluster = await site.start(...args);
  return { site, cluster, pid: await site.next('worker begins one') };
}

/** The status shows a start or a signal at once, but the notes only when the process has come that far. */
async function expectFirstWorker(cluster: SpawnedCluster): Promise<void> {
  expect((await cluster.status()).jobs?.[0]).toMatchObject({ state: 'running', restarts: 0, lastEnd: null });
}

describe('the code of a job', () => {
  test('stays through a drain, a scale, a canary, and a deploy or a restart that fails', async () => {
    const { site, cluster } = await startWorker();
    for (const command of ['drain n1', 'undrain n1', 'scale 3', 'restart n2'])
      await operate(cluster, ...command.split(' '));
    site.release('canary');
    await operate(cluster, 'canary', 'start', 'current/app.cjs', '--share', '50');
    await operate(cluster, 'restart', 'j1');
    await site.next(...replaced('one', 'one'));
    await operate(cluster, 'canary', 'recall', 'v2');
    site.release('broken', { isBroken: true });
    await expect(operate(cluster, 'deploy')).rejects.toThrow('rolled back');
    await expect(operate(cluster, 'restart')).rejects.toThrow('does not start');
    await operate(cluster, 'restart', 'j1');
    await site.next(...replaced('one', 'one'));
    site.release('two');
    await operate(cluster, 'restart');
    await site.next(...replaced('one', 'two'));
  });

  test('stays while the new version is watched, and through its rollback', async () => {
    const { site, cluster } = await startWorker();
    site.release('two');
    const deploy = operate(cluster, 'deploy', '--over', '1h').catch(String);
    await waitUntil(async () => (await cluster.status()).versions[0]?.name === 'v2');
    await operate(cluster, 'restart', 'j2');
    await site.next('report begins one', 'report ends one');
    await operate(cluster, 'rollback');
    expect(await deploy).toContain('rolled back');
    await expectFirstWorker(cluster);
  });

  test('ends before the only node migrates, and a scheduled run finishes with it', async () => {
    const { site, cluster } = await startWorker({ nodes: 1 });
    site.release('broken', { isBroken: true, migrates: true });
    await expect(operate(cluster, 'deploy')).rejects.toThrow('rolled back');
    await site.next('worker closes one', 'worker ends one', 'app migrates broken', 'worker begins one');

    site.hold();
    await operate(cluster, 'restart', 'j2');
    const report = await site.next('report begins one');
    await expect(operate(cluster, 'restart', 'j2')).rejects.toThrow('still running');
    process.kill(report, 'SIGSTOP');
    site.release('two', { migrates: true });
    const deploy = operate(cluster, 'deploy');
    await site.next('worker closes one');
    expect((await cluster.status()).nodes).toMatchObject([{ version: 'v1', health: 'alive' }]);
    site.letGo();
    await site.next('worker ends one', 'app migrates two');
    await deploy;
    await site.next('worker begins two');
    process.kill(report, 'SIGCONT');
    await site.next('report ends one');
  });

  test('changes after a restart that the next supervisor has finished', async () => {
    const { site, cluster } = await startWorker();
    site.release('two');
    const restart = operate(cluster, 'restart').catch(() => {});
    await printed(cluster, 'restarts with the release');
    await killSupervisor(cluster);
    await restart;
    await site.start();
    await site.next(...replaced('one', 'two'));
  });
});

describe('a job without its supervisor', () => {
  test('is taken over, started again after its crash, and ended by a stop with its signal', async () => {
    const options = { nodes: 1, flags: ['--kill-signal', 'SIGINT'], env: { SIGNAL: 'SIGINT' } };
    const site = new JobSite();
    site.list(workerLine, rareLine, '0 0 29 2 * node job.cjs left &');
    const cluster = await site.start(options);
    const pid = await site.next('worker begins one');
    await killSupervisor(cluster);
    const next = await site.start(options);
    await expectJob(next, 'j1', { state: 'running', restarts: 0 });
    process.kill(pid, 'SIGKILL');
    const last = await site.next('worker begins one');
    await operate(next, 'restart', 'j3');
    const left = await site.next('left begins one');
    await killSupervisor(next);
    expect(await operate(next, 'stop')).toContain('j1');
    await site.next('worker closes one', 'worker ends one');
    expect([last, left].filter(isRunning)).toEqual([]);
  });

  test('is replaced by the next start if it has outlived all nodes', async () => {
    const { site, cluster } = await startWorker({ nodes: 1 });
    const { nodes, balancers } = await cluster.status();
    await killSupervisor(cluster);
    const pids = [...nodes, ...balancers].map(({ pid }) => Number(pid));
    killAll(pids);
    await waitUntil(() => !pids.some(isRunning));
    await site.start({ nodes: 1 });
    await site.next(...replaced('one', 'one'));
  });
});

test('a reload knows the jobs by their lines, and keeps them if a line is wrong', async () => {
  const { site, cluster } = await startWorker({ nodes: 1 });
  site.list('@yearly true', workerLine);
  await operate(cluster, 'reload');
  await expectJob(cluster, 'j2', { schedule: '@yearly' });
  site.list('61 * * * * true');
  await expect(operate(cluster, 'reload')).rejects.toThrow('minute: 61');
  await expectFirstWorker(cluster);
  site.list('node job.cjs worker');
  await operate(cluster, 'reload');
  await site.next(...replaced('one', 'one'));
  site.list();
  await operate(cluster, 'reload');
  await site.next('worker closes one', 'worker ends one');
  await waitUntil(async () => (await cluster.status()).jobs === undefined);
  await expect(operate(cluster, 'restart', 'j1')).rejects.toThrow('there is no job j1');
});

test('a job that ignores its signal is killed, and none starts while it could not be recorded', async () => {
  const { site, cluster, pid } = await startWorker({ nodes: 1, flags: ['--kill-timeout', '500ms'] });
  const drafts = ['new', 'link'].map((ending) => join(cluster.runDir, `jobs.json.${ending}`));
  for (const draft of drafts) mkdirSync(draft);
  await expect(operate(cluster, 'restart', 'j2')).rejects.toThrow('j2 cannot be started');
  site.hold();
  await expect(operate(cluster, 'restart', 'j1')).rejects.toThrow('j1 cannot be started');
  await printed(cluster, 'j1 was killed');
  await expectJob(cluster, 'j1', { failure: expect.stringContaining('j1 keeps failing') });
  expect(isRunning(pid)).toBe(false);
  await site.next('worker closes one');
  for (const draft of drafts) rmdirSync(draft);
  await site.next('worker begins one');
});

test('--max-memory restarts a job whose child grows, and names one that is above it from its start', async () => {
  const site = new JobSite();
  const holding = (code: string) =>
    `node -e "const kept = []; const grow = () => kept.push(Buffer.alloc(250e6, 1)); ${code}; setInterval(() => kept, 1e6)"; exit`;
  site.list(holding('setTimeout(grow, 5000)'), holding('grow()'));
  const cluster = await site.start({ nodes: 1, flags: ['--max-memory', '200m'] });
  await waitUntil(() => /j1 uses \d+ MiB, more than --max-memory 200m: it is restarted/.test(cluster.output()));
  for (const id of ['j1', 'j2'])
    await expectJob(cluster, id, { memoryWarning: expect.stringContaining('raise the limit') });
  await expectJob(cluster, 'j1', { restarts: 1 });
  expect(await operate(cluster, 'status')).toContain('warning: j2 needs more than --max-memory 200m');
});

test('a scheduled run is skipped beside the one before, which is overdue then, and is neither repeated nor made up for', async () => {
  const site = new JobSite();
  const file = join(site.folder, 'clock');
  const setClock = (time: string): void => {
    writeFileSync(`${file}.new`, String(Date.parse(`2040-01-${time}+01:00`) - Date.now()));
    renameSync(`${file}.new`, file);
  };
  const preload = fileURLToPath(new URL('../../fixtures/clocks/set-by-file.cjs', import.meta.url));
  const options = { nodes: 1, env: { NODE_OPTIONS: `--require=${preload}`, CLOCK_FILE: file, TZ: 'Europe/Berlin' } };
  const expectNext = (cluster: SpawnedCluster, day: string) =>
    expectJob(cluster, 'j1', { state: 'waiting', nextRunAtMs: Date.parse(`2040-01-${day}T03:17+01:00`) });
  site.list('17 3 * * * node job.cjs report 1');
  setClock('01T03:00');
  let cluster = await site.start(options);
  site.hold();
  setClock('01T03:16:59');
  await site.next('report begins one');
  setClock('02T03:17');
  await printed(cluster, 'a run of j1 is skipped, because the previous run has not finished');
  await expectJob(cluster, 'j1', { isOverdue: true, failure: expect.stringContaining('limpet kill j1') });
  expect((await fetchAdmin(cluster.adminUrl, '/metrics')).body).toContain('limpet_job_failing{process="j1"} 1');
  await operate(cluster, 'restart', 'j1');
  await site.next('report begins one');
  site.letGo();
  await site.next('report ends one');
  await expectNext(cluster, '03');

  setClock('03T03:17');
  await site.next('report begins one', 'report ends one');
  await expectNext(cluster, '04');
  await killSupervisor(cluster);
  setClock('03T03:16:59');
  cluster = await site.start(options);
  await operate(cluster, 'restart');
  await expectNext(cluster, '04');
  await cluster.stop();
  setClock('03T03:16:59');
  cluster = await site.start(options);
  await expectNext(cluster, '04');
  await expectJob(cluster, 'j1', { failure: expect.stringContaining('exit 1') });
  await cluster.stop();
  setClock('04T03:17:01');
  cluster = await site.start(options);
  await expectNext(cluster, '05');
  // The supervisor writes this line before the command may begin.
  expect((await operate(cluster, 'logs', 'j1')).match(/(?<=begins a run at )\S+/g)).toEqual([
    '2040-01-01',
    '2040-01-02',
    '2040-01-03',
  ]);
});

test('a drill and the test of a deploy run no job', async () => {
  const { site, cluster } = await startWorker();
  site.release('two');
  await expect(operate(cluster, 'deploy', '--test', 'sleep 2; false')).rejects.toThrow('test');
  const config = join(site.folder, 'limpet.config.json');
  const words = ['drill', 'app.cjs', '--config', config, '--nodes', '2', '--kills', '1', '--sessions', '5'];
  const { code, stdout, stderr } = await runLimpet(words, {
    folder: join(site.folder, 'two'),
    env: { SITE: site.folder },
  });
  expect(code, stdout + stderr).toBe(0);
  await expectFirstWorker(cluster);
  // A job of those clusters would have begun seconds before this one.
  await operate(cluster, 'restart', 'j2');
  await site.next('report begins one', 'report ends one');
});

test('a drain lets a scheduled run finish, and lasts through a deploy and a stop', async () => {
  const site = new JobSite();
  site.list(`worker: ${workerLine}`, `report: ${rareLine}`);
  let cluster = await site.start({ nodes: 1 });
  await site.next('worker begins one');
  await operate(cluster, 'drain', 'worker');
  await site.next('worker closes one', 'worker ends one');
  site.hold();
  await operate(cluster, 'restart', 'report');
  await site.next('report begins one');
  const drain = operate(cluster, 'drain', 'report');
  await expectJob(cluster, 'report', { state: 'running', isDrained: true, nextRunAtMs: null });
  site.letGo();
  await drain;
  await site.next('report ends one');
  await expect(operate(cluster, 'restart', 'report')).rejects.toThrow('limpet undrain report');
  await expect(operate(cluster, 'drain', 'repot')).rejects.toThrow('the jobs report, worker');

  site.release('two');
  await operate(cluster, 'deploy');
  await cluster.stop();
  cluster = await site.start({ nodes: 1 });
  expect((await cluster.status()).jobs).toMatchObject([{ state: 'drained' }, { state: 'drained' }]);
  await operate(cluster, 'undrain', 'worker');
  await site.next('worker begins two');
});

test.each([
  [[], 'app.cjs', (file: string) => file],
  [['--as-is', '--adopt-sessions', 'off'], 'node app.cjs', (file: string) => `node ${file}`],
])('with %j, a deploy from another folder has to say where the jobs work', async (flags, app, appOf) => {
  const site = new JobSite();
  site.release('two');
  site.list(workerLine);
  const through = (command: readonly string[]) => ['sh', '-c', 'cd one && exec "$@"', '-', ...command];
  const cluster = await site.start({ nodes: 1, app, flags, through });
  await site.next('worker begins one');
  const deploy = async (file: string, ...words: readonly string[]) => {
    const folder = join(site.folder, 'one');
    const { code, stderr } = await runLimpet(['deploy', appOf(file), ...words, '--run-dir', cluster.runDir], {
      folder,
    });
    return code === 0 ? 'done' : /Pass --cwd/.test(stderr) ? 'refused' : stderr;
  };
  expect(await deploy('../two/app.cjs')).toBe('refused');
  await expectFirstWorker(cluster);
  expect(await deploy('./app.cjs', '--cwd', '.')).toBe('done');
  await site.next(...replaced('one', 'one'));
  expect(await deploy('./app.cjs')).toBe('done');
  await site.next(...replaced('one', 'one'));
  expect(await deploy('../two/app.cjs', '--cwd', '../two')).toBe('done');
  await site.next(...replaced('one', 'two'));
  expect(await deploy('../two/app.cjs')).toBe('refused');
});
