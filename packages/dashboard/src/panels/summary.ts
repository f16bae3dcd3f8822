import type { Status } from '@limpet/supervisor';
import { describeOwnSessions, losesSessions, nodesHoldSessions, storeNameOf } from '../actions/preview.ts';
import { countOf } from '../style/format.ts';

/** The state of the cluster in one line. Planned work, such as a drain or a restart, is not a problem. */
export function summarize(status: Status): { readonly isProblem: boolean; readonly text: string } {
  const problem = problemOf(status);
  const progress = progressOf(status);
  if (problem !== null) return { isProblem: true, text: problem };
  if (progress !== null) return { isProblem: false, text: progress };
  if (status.nodes.length === 0) return { isProblem: false, text: 'All upstreams in service are up' };
  if (status.appSessions === null) return { isProblem: false, text: 'All nodes in service are up' };
  const elsewhere = describeOwnSessions(status);
  if (elsewhere !== null) return { isProblem: status.appSessions?.keptIn === 'memory', text: elsewhere };
  if (!nodesHoldSessions(status)) return { isProblem: false, text: `Sessions are in ${storeNameOf(status)}` };
  const isProblem = losesSessions(status);
  return { isProblem, text: isProblem ? 'Sessions end when their node dies' : 'Sessions survive a crash' };
}

function problemOf({ sessionLog, nodes, pools, restarts }: Status): string | null {
  if (sessionLog?.problems.length) return 'The session log has a problem';
  const down = nodes.filter(
    ({ id, health, mode, reason, givenUp }) =>
      givenUp || (health === 'dead' && mode === 'ready' && reason !== null && !restarts.includes(id)),
  ).length;
  if (down > 0) return `${down} of ${countOf(nodes.length, 'node')} down`;
  const full = nodes.find((node) => node.full !== undefined);
  if (full !== undefined) return `${full.id} refuses new sessions`;
  const upstreams = pools.flatMap((pool) => pool.upstreams).filter(({ mode }) => mode !== 'off');
  const failing = upstreams.filter(({ health, warmth }) => health === 'down' || warmth === 0).length;
  return failing > 0 ? `${failing} of ${countOf(upstreams.length, 'upstream')} failing` : null;
}

function progressOf({ restarts, moving }: Status): string | null {
  if (restarts.length > 1) return `Restarting ${restarts[0]}, then ${countOf(restarts.length - 1, 'more node')}`;
  if (restarts.length === 1) return `Restarting ${restarts[0]}`;
  return (
    moving &&
    `${moving.node} is ${moving.kind === 'drain' ? 'draining' : 'joining'}: about ${countOf(moving.left, 'session')} left to move`
  );
}
