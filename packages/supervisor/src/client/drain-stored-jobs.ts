import { applyLines, renumber } from '../rules/jobs.ts';
import { readJobs, writeJobs } from '../run-directory/job-file.ts';
import { runDirectoryAt } from '../run-directory/run-directory.ts';

/** Makes the next cluster of the run directory start with the jobs of these lines drained. None may run now. Returns the names of those that were not drained yet. */
export function drainStoredJobs(runDir: string, lines: readonly string[], nowMs: number): readonly string[] {
  const run = runDirectoryAt(runDir);
  const stored = readJobs(run);
  const jobs = applyLines(
    stored.jobs.map((job) => ({ ...job, run: null })),
    lines,
    nowMs,
  );
  renumber(jobs, lines);
  writeJobs(run, { ...stored, jobs: jobs.map((job) => ({ ...job, isDrained: true })) }, true);
  return jobs.filter(({ isDrained }) => !isDrained).map(({ name }) => name);
}
