import { closeSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { Client } from '../support/client.ts';
import { type SpawnedCluster, startCluster, temporaryFolder } from '../support/cluster.ts';
import { runLimpet } from '../support/command.ts';
import { eventOf, savedFiles } from '../support/full-stop.ts';
import { createUsers, startLoad } from '../support/load/load.ts';
import { isRunning } from '../support/processes.ts';
import { checkAll, killSupervisor, startAgain } from '../support/reattachment.ts';
import { waitUntil } from '../support/wait-until.ts';

/** A cluster whose run directory is a disk of its own, of 4 MB: a mount that only its processes see. */
async function startOnSmallDisk(
  flags: readonly string[] = [],
): Promise<{ readonly cluster: SpawnedCluster; readonly filler: string }> {
  const folder = temporaryFolder();
  const runDir = join(folder, '.limpet');
  mkdirSync(runDir, { mode: 0o700 });
  const script = 'mount -t tmpfs -o size=4m,mode=700 none "$0" && exec "$@"';
  const through = (command: readonly string[]) => ['unshare', '-Urm', 'sh', '-c', script, runDir, ...command];
  const cluster = await startCluster({ folder, through, flags, nodes: 2 });
  return { cluster, filler: join(`/proc/${cluster.supervisor.pid}/root`, runDir, 'filler') };
}

/** Until the kernel says ENOSPC, to the last byte. */
function fill(path: string): void {
  const file = openSync(path, 'w');
  try {
    for (let size = 65_536; size >= 1; size = Math.floor(size / 2)) {
      const bytes = Buffer.alloc(size, 'x');
      expect(() => {
        for (;;) if (writeSync(file, bytes) === 0) break;
      }).toThrow('ENOSPC');
    }
  } finally {
    closeSync(file);
  }
}

test('fails over on a full disk and reports it, and writes the views again when there is room', async () => {
  const { cluster, filler } = await startOnSmallDisk();
  const users = await createUsers(cluster.url, 60);
  const load = startLoad(users);
  fill(filler);
  await cluster.kill('n2');
  await cluster.settled();
  const told = (): readonly string[] =>
    cluster.events.map(({ msg }) => String(msg)).filter((text) => text.includes('ENOSPC'));
  const death = await waitUntil(() => eventOf(cluster, 'death'), { what: 'the final report of the death' });
  expect(death).toMatchObject({ node: 'n2', lost: 0 });
  expect(told()).toContainEqual(expect.stringContaining('the list of nodes cannot be written to disk'));

  rmSync(filler);
  const before = told().length;
  await cluster.kill('n1');
  await cluster.settled();
  expect(told()).toHaveLength(before);
  expect(await load.end()).toMatchObject({ lost: 0, doubled: 0, failedReads: 0 });
  expect(await cluster.stop()).toBe(0);
  expect(eventOf(cluster, 'sessions-saved')).toMatchObject({ sessions: 60, unsaved: 0 });
});

test('a stop on a full disk exits with 1, and says how many sessions were not saved, and why', async () => {
  const { cluster, filler } = await startOnSmallDisk();
  await createUsers(cluster.url, 60);
  fill(filler);
  expect(await cluster.stop()).toBe(1);
  await waitUntil(() => cluster.pids().length === 0, { what: 'every process to be gone' });
  expect(eventOf(cluster, 'sessions-saved')).toMatchObject({
    sessions: 0,
    unsaved: 60,
    why: expect.stringContaining('ENOSPC'),
    msg: expect.stringMatching(/^60 sessions not saved/),
  });
});

test('a job starts again on a full disk, and the next supervisor does not start it beside that run', async () => {
  const file = join(temporaryFolder(), 'pids');
  writeFileSync(file, '');
  const pids = (): readonly number[] => readFileSync(file, 'utf8').split('\n').slice(0, -1).map(Number);
  const flags = ['--job', `echo $$ >>${file}; exec sleep 600`];
  const { cluster, filler } = await startOnSmallDisk(flags);
  await waitUntil(() => pids().length === 1, { what: 'the first run' });
  // The second and the third run are recorded on a full disk.
  for (const count of [2, 3]) {
    fill(`${filler}${count}`);
    process.kill(Number(pids().at(-1)), 'SIGKILL');
    await waitUntil(() => pids().length === count, { what: 'the next run' });
  }
  const pid = Number(pids().at(-1));
  const root = `/proc/${pid}/root${cluster.runDir}`;
  await killSupervisor(cluster);
  rmSync(join(root, 'filler2'));
  const enter = ['nsenter', '-U', '-m', '--preserve-credentials', `--wd=${cluster.folder}`, '-t', String(pid)];
  const next = await startAgain(cluster, { flags, nodes: 2, through: (command) => [...enter, ...command] });
  expect((await next.status()).jobs).toMatchObject([{ state: 'running', pid }]);
  await next.stop();
  expect([pids().length, isRunning(pid)]).toEqual([3, false]);
});

/** A cluster with 64 MB of shared memory of its own, as Docker gives it. */
function startWithLittleMemory(flags: readonly string[]): Promise<SpawnedCluster> {
  const script = 'mount -t tmpfs -o size=64m none /dev/shm && exec "$@"';
  return startCluster({
    nodes: 2,
    flags,
    through: (command) => ['unshare', '-Urm', 'sh', '-c', script, 'sh', ...command],
  });
}

const warningsOf = ({ events }: SpawnedCluster): readonly string[] =>
  events.flatMap(({ event, msg }) => (event === 'warning' && String(msg).includes('session log') ? [String(msg)] : []));

test('keeps the session log in the run directory when shared memory is too small, and warns once', async () => {
  const cluster = await startWithLittleMemory([]);
  const users = await createUsers(cluster.url, 20);
  await cluster.kill('n1');
  expect((await cluster.settled()).sessionLog?.folder).toContain(cluster.runDir);
  await checkAll(users);
  await cluster.stop();
  expect(warningsOf(cluster)).toEqual([expect.stringContaining('has only 64 MB free')]);
  expect(savedFiles(cluster)).toEqual([expect.stringMatching(/^saved-/)]);
});

test('a full session log refuses and counts changes, warns once, keeps acknowledged ones, and recovers with room', async () => {
  const folder = '/dev/shm';
  const cluster = await startWithLittleMemory(['--session-log', folder]);
  // The cluster has its own mounts, which this link of proc(5) shows to other processes.
  const clusterRoot = `/proc/${cluster.supervisor.pid}/root`;
  const filler = `${clusterRoot}${folder}/filler`;
  const client = new Client(cluster.url);
  const isWritten = async () => (await client.post('/api/counter')).status === 200;
  expect(await isWritten()).toBe(true);
  fill(filler);
  let count = 1;
  while (count < 1_000 && (await isWritten())) count += 1;
  expect(await client.post('/api/counter')).toMatchObject({
    status: 503,
    body: expect.stringContaining('LIMPET_SESSION_LOG_FULL'),
  });
  expect((await client.get('/api/counter')).json().count).toBe(count);
  await waitUntil(async () => (await cluster.status()).sessionLog?.refused === 2, {
    what: 'the refusals in the status',
  });
  const problem = /session log in \/dev\/shm\/limpet-log-.*free some space there.*--session-log/;
  expect((await runLimpet(['status', '--run-dir', cluster.runDir])).stdout).toMatch(problem);
  const metrics = await (await fetch(new URL('/metrics', cluster.adminUrl))).text();
  expect(metrics).toContain('limpet_session_log_refused_total 2');
  expect(metrics).toMatch(/^limpet_session_log_up\S+ 0$/m);

  rmSync(filler);
  await waitUntil(isWritten, { what: 'a write' });
  expect((await client.get('/api/counter')).json().count).toBe(count + 1);
  await waitUntil(async () => (await cluster.status()).sessionLog?.problems.length === 0, { what: 'a clean status' });
  expect(warningsOf(cluster)).toEqual([expect.stringMatching(problem)]);
});
