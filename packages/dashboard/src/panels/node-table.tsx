import type { NodeStatus, Snapshot, Status } from '@limpet/supervisor';
import { type ActionHandler, NodeButtons } from '../actions/node-buttons.tsx';
import { labelOf, stateOf } from '../map/node-state.ts';
import { formatBytes, formatCount, formatMs, formatShare } from '../style/format.ts';

interface TableProps {
  readonly snapshot: Snapshot;
  readonly operate: ActionHandler;
  readonly scale: () => void;
}

export function NodeTable({ snapshot, operate, scale }: TableProps) {
  return (
    <section class="card nodes" aria-labelledby="nodes">
      <header>
        <h2 id="nodes">Nodes</h2>
        <button type="button" class="quiet" onClick={scale}>
          Scale …
        </button>
      </header>
      <table>
        <thead>
          <tr>
            {['Node', 'Sessions', 'Buddy of', 'Requests/s', 'p50', 'p99', 'Errors/s', 'Core', 'Memory', 'Running'].map(
              (name) => (
                <th key={name} scope="col">
                  {name}
                </th>
              ),
            )}
            <td />
          </tr>
        </thead>
        <tbody>
          {snapshot.status.nodes.map((node) => (
            <Row key={node.id} node={node} snapshot={snapshot} operate={operate} />
          ))}
        </tbody>
      </table>
      <SessionLog log={snapshot.status.sessionLog} />
    </section>
  );
}

function SessionLog({ log }: { log: Status['sessionLog'] }) {
  if (log === null) return null;
  return (
    <>
      <p>
        Session log: {formatBytes(log.bytes)}, of which {formatBytes(log.liveBytes)} live.
      </p>
      {log.problems.map((problem) => (
        <p key={problem} class="warning">
          {problem}
        </p>
      ))}
    </>
  );
}

function Row({ node, snapshot, operate }: { node: NodeStatus; snapshot: Snapshot; operate: ActionHandler }) {
  const figures = snapshot.nodes[node.id];
  const state = stateOf(node, snapshot.status);
  const latency = figures?.latencyMs ?? null;
  const errors = figures?.errorsPerSecond ?? 0;
  const cells: readonly (readonly [string, string])[] = [
    ['Sessions', formatCount(node.sessions.primary)],
    ['Buddy of', formatCount(node.sessions.buddy)],
    ['Requests/s', formatCount(figures?.requestsPerSecond ?? 0)],
    ['p50', latency === null ? '–' : formatMs(latency.p50)],
    ['p99', latency === null ? '–' : formatMs(latency.p99)],
    ['Errors/s', formatCount(errors)],
    ['Core', formatShare(figures?.cpu ?? 0)],
    ['Memory', node.memoryBytes === 0 ? '–' : formatBytes(node.memoryBytes)],
    ['Running', formatCount(node.inFlight)],
  ];
  return (
    <tr class={state}>
      <th scope="row">
        <b>{node.id}</b> <span class={`state ${state}`}>{labelOf[state]}</span>
        {node.reason !== null && <small>{node.reason}</small>}
      </th>
      {cells.map(([name, value]) => (
        <td key={name} data-name={name} class={name === 'Errors/s' && errors > 0 ? 'bad' : undefined}>
          {value}
        </td>
      ))}
      <td class="operate">
        <NodeButtons node={node} operate={operate} />
      </td>
    </tr>
  );
}
