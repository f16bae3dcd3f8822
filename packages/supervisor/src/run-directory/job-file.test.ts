import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ShellCommand } from '@limpet/transport';
import { expect, onTestFinished, test } from 'vitest';
import type { JobRecord, JobRun, StoredJobs } from '../base/job-record.ts';
import { startTimeOf } from '../base/proc.ts';
import { findOrphanedJobs, writeJobs } from './job-file.ts';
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

test("after a supervisor's death, only a job without a schedule is signalled from the top", () => {
  const directory = createRunDirectory();
  const command = new ShellCommand('exec sleep 60', { cwd: '/', env: process.env });
  onTestFinished(() => command.kill());
  const runs = ['celery worker', '0 3 * * * ./backup'].map((line) => runOf(line, Number(command.shell.pid)));
  writeJobs(directory, storedOf(runs), false);
  expect(findOrphanedJobs(directory).map(({ endOptions }) => endOptions.isTopFirst)).toEqual([true, false]);
});
