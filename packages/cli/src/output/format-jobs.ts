import { formatTable } from '@limpet/cli-base/terminal/layout';
import { ago, formatAge } from '@limpet/cli-base/terminal/units';
import { labelOfJob } from '@limpet/core';
import type { JobStatus } from '@limpet/supervisor';

const head = ['job', 'pid', 'status', 'uptime', 'restarts', 'memory', 'last end', 'next run', 'command'];

/** The table of jobs in `limpet status`, and their failures. */
export function formatJobs(jobs: readonly JobStatus[]): readonly string[] {
  if (jobs.length === 0) return [];
  return ['', ...formatTable(head, jobs.map(cellsOf)), ...jobs.flatMap(noteOf)];
}

function noteOf({ id, failure, endsEveryMs }: JobStatus): readonly string[] {
  if (failure !== undefined) return [`warning: ${failure}`];
  return endsEveryMs === undefined ? [] : [`${id} ends about every ${formatAge(endsEveryMs)}, and is restarted`];
}

const cellsOf = (job: JobStatus): readonly string[] => [
  job.id,
  String(job.pid ?? '-'),
  labelOfJob(job),
  job.uptimeMs === null ? '-' : formatAge(job.uptimeMs),
  job.schedule === null ? String(job.restarts) : '-',
  job.memoryBytes === 0 ? '-' : `${Math.round(job.memoryBytes / 1024 ** 2)} MiB`,
  job.lastEnd === null ? '-' : `${job.lastEnd.how}, ${ago(job.lastEnd.atMs)}`,
  job.nextRunAtMs === null ? '-' : formatLocalTime(job.nextRunAtMs),
  [job.schedule ?? [], job.command ?? []].flat().join(' ').replace(/\s+/g, ' '),
];

/** `2027-01-06 03:17`, which is how Swedes write it. */
const formatLocalTime = (atMs: number): string => new Date(atMs).toLocaleString('sv').slice(0, 16);
