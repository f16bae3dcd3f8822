import { parseJobLine } from '@limpet/config';
import { attempt } from '@limpet/core';
import { bootId, type EndOptions, ProcessGroup, startTimeOf, withOneScan } from '@limpet/system';
import { readJson } from '../base/files.ts';
import type { JobRecord, JobRun, StoredJobs } from '../base/job-record.ts';
import { replaceReservedFile } from './reserved-file.ts';
import { isCopy, type RunDirectory } from './run-directory.ts';

/** What a run and the record of its end add to a job, besides a second copy of its line. */
const runBytes = 1_024;

/** Also works on a full disk, where a job may have to make room. Throws if it fails. `durable`: the file also outlasts a power failure. */
export function writeJobs({ jobs: path }: RunDirectory, stored: StoredJobs, durable: boolean): void {
  const json = `${JSON.stringify({ ...stored, boot: bootId() })}\n`;
  const { length } = stored.jobs;
  replaceReservedFile(path, json, durable, length === 0 ? 0 : 2 * Buffer.byteLength(json) + length * runBytes);
}

/** Pids mean nothing after a reboot, and the processes in a copy of a run directory belong to the original. */
export function readJobs(run: RunDirectory): StoredJobs {
  const { jobs, isRestarting, restarts, mark, absentDrained, boot } = Object(readJson(run.jobs)) as Record<
    string,
    unknown
  >;
  const stored = {
    jobs: (Array.isArray(jobs) ? jobs : []).filter(isRecord),
    isRestarting: isRestarting === true,
    restarts: Number(restarts) || 0,
    mark: typeof mark === 'string' ? mark : undefined,
    ...(Array.isArray(absentDrained) && { absentDrained: absentDrained.map(String) }),
  };
  return boot === bootId() && !isCopy(run) ? stored : withoutProcesses(stored);
}

const withoutProcesses = (stored: StoredJobs): StoredJobs => ({
  ...stored,
  jobs: stored.jobs.map((job) => ({ ...job, run: null })),
  mark: undefined,
});

function isRecord(value: unknown): value is JobRecord {
  const { name = '', line, passedMs, run } = Object(value) as Partial<JobRecord>;
  const isRun = run === null || (Number.isInteger(run?.pid) && Number(run?.pid) > 1 && typeof run?.line === 'string');
  // The name becomes that of a file.
  return /^[a-z][\w-]*$/.test(name) && typeof line === 'string' && Number.isFinite(passedMs) && isRun;
}

/** The processes of a run, whose shell may have ended before the others. No new process gets the pid of a living group. */
export const groupOf = ({ pid, startTime, mark }: JobRun): ProcessGroup =>
  new ProcessGroup([startTime, null].includes(startTimeOf(pid)) ? pid : null, mark);

/** A job without a schedule may have a pool that finishes its task. A scheduled run is aborted. */
export const endOptionsOf = ({ line }: JobRun, wasAsked: boolean): EndOptions => ({
  isTopFirst: parseJobLine(line).schedule === null,
  wasAsked,
});

export const backgroundName = "a job's background process";

/** What the runs that have ended have left in the background. */
export const backgroundOf = ({ jobs, mark }: StoredJobs): ProcessGroup =>
  new ProcessGroup(
    null,
    mark,
    jobs.flatMap(({ run }) => run?.mark ?? []),
  );

/** Call when they have been ended, because their pids will be used again. */
export const forgetRuns = (directory: RunDirectory): void =>
  attempt(() => writeJobs(directory, withoutProcesses(readJobs(directory)), false), undefined);

/** The jobs that a dead supervisor has left running. */
export function findOrphanedJobs(directory: RunDirectory) {
  const stored = readJobs(directory);
  const runs = stored.jobs.flatMap(({ name, run }) =>
    run ? { name, group: groupOf(run), endOptions: endOptionsOf(run, run.isStopping) } : [],
  );
  const background = {
    name: backgroundName,
    group: backgroundOf(stored),
    endOptions: { isTopFirst: false },
  };
  return withOneScan(() =>
    [...runs, background].flatMap((job) => {
      const [pid] = job.group.pids;
      return pid === undefined ? [] : { ...job, pid };
    }),
  );
}
