import type { NodeStatus, Snapshot, Status } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { NodeButtons } from '../actions/node-buttons.tsx';
import type { ActionHandler } from '../actions/preview.ts';
import { formatSessions, mayScale, nodesHoldSessions } from '../actions/preview.ts';
import { isSilent, isSingle, labelOf, stateOf } from '../map/node-state.ts';
import { formatBytes, formatCount, formatDuration, formatRate, formatShare } from '../style/format.ts';
import { type FigureRow, FigureTable, latencyCells } from './figure-table.tsx';
import { JobTable } from './job-table.tsx';

/** Further nodes are listed only on request, or if they have a problem or run a new version. */
const rowsMax = 12;

export function NodeTable({ snapshot, operate }: { snapshot: Snapshot; operate: ActionHandler }) {
  const { status } = snapshot;
  const [showsAll, setShowsAll] = useState(false);
  const hasProblem = (node: NodeStatus): boolean =>
    stateOf(node, status) !== 'serving' || node.reason !== null || node.full !== undefined;
  const shown = status.nodes.filter(
    (node, at) => showsAll || at < rowsMax || hasProblem(node) || node.version !== status.versions[0]?.name,
  );
  return (
    <section class="card figures" aria-labelledby="nodes">
      <header>
        <h2 id="nodes">Nodes</h2>
        <span class="actions">
          {!status.stopping && (
            <button type="button" class="quiet" onClick={() => operate({ kind: 'rolling-restart' })}>
              {isSingle(status) ? 'Restart …' : 'Rolling restart …'}
            </button>
          )}
          {mayScale(status) && (
            <button type="button" class="quiet" onClick={() => operate({ kind: 'scale' })}>
              Scale …
            </button>
          )}
        </span>
      </header>
      <FigureTable subject="Node" rows={shown.map((node) => rowOf(node, snapshot, operate))} />
      {status.nodes.length > rowsMax && (
        <button type="button" class="quiet" onClick={() => setShowsAll(!showsAll)}>
          {showsAll ? 'Show fewer nodes' : `Show all ${status.nodes.length} nodes`}
        </button>
      )}
      <JobTable jobs={status.jobs ?? []} at={snapshot.at} operate={operate} />
      {/* A stop can remove the log after the workers have last reported on it. */}
      {!status.stopping && <SessionLog status={status} />}
    </section>
  );
}

function SessionLog({ status }: { status: Status }) {
  const log = status.sessionLog;
  if (log === null) return null;
  return (
    <>
      {nodesHoldSessions(status) && (
        <p class="soft">
          The session log takes {formatBytes(log.bytes)}, of which current sessions need {formatBytes(log.liveBytes)}.
          {log.limitBytes > 0 && ` Its limit is ${formatBytes(log.limitBytes)}.`}
          {log.evicted > 0 && ` Sessions ended to make room: ${log.evicted}.`}
        </p>
      )}
      {log.problems.map((problem) => (
        <p key={problem} class="warning">
          {problem}
        </p>
      ))}
    </>
  );
}

function rowOf(node: NodeStatus, { status, nodes }: Snapshot, operate: ActionHandler): FigureRow {
  const figures = nodes[node.id];
  const state = stateOf(node, status);
  const errors = figures?.errorsPerSecond ?? 0;
  return {
    name: node.id,
    state: (
      <>
        <span class={`state ${state}`}>{labelOf(node, status)}</span>{' '}
        {status.versions.length > 1 && <span class="tag">{node.version}</span>}
      </>
    ),
    notes: [
      node.reason !== null && (node.mode === 'ready' || node.pid !== null) && `Reason: ${node.reason}`,
      node.full !== undefined && `Refuses new sessions: ${node.full}`,
      node.queue !== undefined &&
        `Queue: ${formatCount(node.queue.waiting)} waiting, ${formatCount(node.queue.refused)} refused so far`,
    ],
    warnings: [node.memoryWarning],
    cells: [
      ['Uptime', node.uptimeMs === null ? '–' : formatDuration(node.uptimeMs)],
      ['Restarts', formatCount(node.restarts)],
      ['CPU', formatShare(node.cpu)],
      ['Memory', node.memoryBytes === 0 ? '–' : formatBytes(node.memoryBytes)],
      ['Sessions', formatSessions(node.sessions.primary, status)],
      ['In flight', isSilent(node) ? '–' : formatCount(node.inFlight)],
      ['Requests/s', formatRate(figures?.requestsPerSecond ?? 0)],
      ['4xx/s', formatRate(figures?.clientErrorsPerSecond ?? 0)],
      ['5xx/s', formatRate(errors), errors > 0],
      ...latencyCells(figures?.latencyMs),
    ],
    buttons: <NodeButtons node={node} status={status} operate={operate} />,
  };
}
