import { attempt } from '@limpet/core';
import { ProcessGroup } from '@limpet/transport';
import { readJson, replaceFile } from '../base/files.ts';
import type { JobRecord, JobRun } from '../base/job-record.ts';
import { bootId, startTimeOf } from '../base/proc.ts';
import { isCopy, type RunDirectory } from './run-directory.ts';

/** What the next supervisor needs so that it starts no job beside its running process, and repeats no scheduled run. */
export interface StoredJobs {
  jobs: readonly JobRecord[];
  /** A restart of all nodes is under way. */
  isRestarting: boolean;
  /** Counts those that have succeeded. */
  restarts: number;
}

/** Throws if the file cannot be written. `durable`: it also outlasts a power failure. */
export const writeJobs = ({ jobs: path }: RunDirectory, stored: StoredJobs, durable: boolean): void =>
  replaceFile(path, `${JSON.stringify({ ...stored, boot: bootId() })}\n`, durable);

/** Pids mean nothing after a reboot, and those in a copy of a run directory belong to the original. */
export function readJobs(run: RunDirectory): StoredJobs {
  const { jobs, isRestarting, restarts, boot } = Object(readJson(run.jobs)) as Record<string, unknown>;
  const hasOwnPids = boot === bootId() && !isCopy(run);
  return {
    jobs: (Array.isArray(jobs) ? jobs : []).filter(isRecord).map((job) => (hasOwnPids ? job : { ...job, run: null })),
    isRestarting: isRestarting === true,
    restarts: Number(restarts) || 0,
  };
}

function isRecord(value: unknown): value is JobRecord {
  const { name, line, passedMs, run } = Object(value) as Partial<JobRecord>;
  const isRun = run === null || (Number.isInteger(run?.pid) && Number(run?.pid) > 1 && typeof run?.line === 'string');
  return /^j\d+$/.test(String(name)) && typeof line === 'string' && Number.isFinite(passedMs) && isRun;
}

/** The processes of a run, whose shell may have ended before the others. Null if none is left. No new process gets the pid of a living group. */
export function findGroup({ pid, startTime }: JobRun): ProcessGroup | null {
  const group = new ProcessGroup(pid);
  return [startTime, null].includes(startTimeOf(pid)) && group.pids.length > 0 ? group : null;
}

/** Call when they have been ended, because their pids will be used again. */
export function forgetRuns(directory: RunDirectory): void {
  const stored = readJobs(directory);
  const jobs = stored.jobs.map((job) => ({ ...job, run: null }));
  attempt(() => writeJobs(directory, { ...stored, jobs }, false), undefined);
}

/** The jobs that a dead supervisor has left running. */
export const findOrphanedJobs = (directory: RunDirectory) =>
  readJobs(directory).jobs.flatMap(({ name, run }) => {
    const group = run && findGroup(run);
    return run === null || group === null ? [] : [{ name, pid: run.pid, isStopping: run.isStopping, group }];
  });
