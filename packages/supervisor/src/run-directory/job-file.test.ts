import { mkdirSync, mkdtempSync, readFileSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ShellCommand, startTimeOf } from '@limpet/system';
import { expect, onTestFinished, test } from 'vitest';
import type { JobRecord, JobRun, StoredJobs } from '../base/job-record.ts';
import { findOrphanedJobs, readJobs, writeJobs } from './job-file.ts';
import { type RunDirectory, runDirectoryAt } from './run-directory.ts';

function createRunDirectory(): RunDirectory {
  const folder = mkdtempSync(join(tmpdir(), 'limpet-jobs-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return runDirectoryAt(folder);
}

const runOf = (line: string, pid: number): JobRun => ({
  line,
  code: '',
  pid,
  startTime: startTimeOf(pid),
  startedAt: 0,
  isStopping: false,
});

function storedOf(runs: readonly JobRun[]): StoredJobs {
  const rest = { isListed: true, passedMs: 0, shortLives: 0, lastEnd: null };
  const jobs = runs.map((run, at): JobRecord => ({ name: `j${at + 1}`, line: run.line, run, ...rest }));
  return { jobs, isRestarting: false, restarts: 0 };
}

test('while no new file can be written, each record goes into reserved room and leaves the one before intact', () => {
  const directory = createRunDirectory();
  const runs = Array.from({ length: 30 }, (_, at) => runOf(`echo ${'ä'.repeat(10 * at)}`, process.pid));
  const running = storedOf(runs);
  const idle = { ...running, jobs: running.jobs.map((job) => ({ ...job, run: null })) };
  writeJobs(directory, idle, false);
  const spares = [1, 2].map((number) => `${directory.jobs}.spare${number}`);
  const reserved = statSync(`${directory.jobs}.spare1`).size;
  mkdirSync(`${directory.jobs}.new`);
  writeJobs(directory, running, false);
  expect(readFileSync(directory.jobs).subarray(reserved).toString().trim()).toBe('');
  let before = running;
  for (const stored of [idle, running, idle]) {
    writeJobs(directory, stored, false);
    expect(readJobs(directory).jobs).toEqual(stored.jobs);
    expect(spares.map((spare) => JSON.parse(readFileSync(spare, 'utf8')).jobs)).toContainEqual(before.jobs);
    before = stored;
  }
});

test("after a supervisor's death, only a job without a schedule is signalled from the top", () => {
  const directory = createRunDirectory();
  const command = new ShellCommand('exec sleep 60', { cwd: '/', env: process.env });
  onTestFinished(() => command.kill());
  const runs = ['celery worker', '0 3 * * * ./backup'].map((line) => runOf(line, Number(command.shell.pid)));
  writeJobs(directory, storedOf(runs), false);
  expect(findOrphanedJobs(directory).map(({ endOptions }) => endOptions.isTopFirst)).toEqual([true, false]);
});
