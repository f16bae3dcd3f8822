import { labelOfJob } from '@limpet/core/shown-status';
import type { JobStatus } from '@limpet/supervisor';
import { ActionButton } from '../actions/node-buttons.tsx';
import { type ActionHandler, actionOfJob } from '../actions/preview.ts';
import { formatBytes, formatCount, formatDateTime, formatDuration } from '../style/format.ts';
import { type FigureRow, FigureTable } from './figure-table.tsx';

/** The rows of `limpet status`. `at`: the supervisor's time. */
export function JobTable({ jobs, at, operate }: { jobs: readonly JobStatus[]; at: number; operate: ActionHandler }) {
  if (jobs.length === 0) return null;
  return <FigureTable subject="Job" rows={jobs.map((job) => rowOf(job, at, operate))} />;
}

function rowOf(job: JobStatus, at: number, operate: ActionHandler): FigureRow {
  const { id, schedule, command, lastEnd, nextRunAtMs, endsEveryMs, failure, memoryWarning } = job;
  const [label, action] = [labelOfJob(job), actionOfJob(job)];
  const line = [schedule, command].filter(Boolean).join(' ');
  return {
    name: id,
    state: <span class={`state ${label}`}>{label}</span>,
    notes: [
      line,
      failure === undefined && endsEveryMs !== undefined && `It ends about every ${formatDuration(endsEveryMs)}.`,
    ],
    warnings: [failure, memoryWarning],
    cells: [
      ['Uptime', job.uptimeMs === null ? '–' : formatDuration(job.uptimeMs)],
      ['Restarts', schedule === null ? formatCount(job.restarts) : '–'],
      ['Memory', job.memoryBytes === 0 ? '–' : formatBytes(job.memoryBytes)],
      [
        'Last end',
        lastEnd === null ? '–' : `${lastEnd.how}, ${formatDuration(at - lastEnd.atMs)} ago`,
        failure !== undefined && lastEnd?.hasFailed === true,
      ],
      ['Next run', nextRunAtMs === null ? '–' : formatDateTime(nextRunAtMs)],
    ],
    buttons: (
      <span class="actions">
        {action !== null && (
          <ActionButton verb={action} target={id} click={() => operate({ kind: 'job', action, job })} />
        )}
        <ActionButton verb="logs" target={id} click={() => operate({ kind: 'logs', node: id })} />
      </span>
    ),
  };
}
