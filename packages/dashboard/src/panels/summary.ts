import { describeSilent, findCurrentProblems, isAppDown } from '@limpet/core/problems';
import type { NodeStatus, Status } from '@limpet/supervisor';
import { describeOwnSessions, losesSessions, nodesHoldSessions, storeNameOf } from '../actions/preview.ts';
import { isSingle, keptDownUntil, wantedNodesOf } from '../map/node-state.ts';
import { countOf, formatTime, namesOf } from '../style/format.ts';

/** The state of the cluster in one line. Planned work, such as a drain or a restart, is not a problem while requests are served. */
export function summarize(status: Status): { readonly isProblem: boolean; readonly text: string } {
  const problem = describeProblems(status);
  const progress = progressOf(status);
  if (problem !== null) return { isProblem: true, text: problem };
  if (progress !== null) return { isProblem: false, text: progress };
  if (status.nodes.length === 0)
    return {
      isProblem: false,
      text: status.pools.length === 0 ? 'The files are being served' : 'All upstreams in service are up',
    };
  if (status.appSessions === null)
    return { isProblem: false, text: isSingle(status) ? 'The node is up' : 'All nodes in service are up' };
  const elsewhere = describeOwnSessions(status);
  if (elsewhere !== null) return { isProblem: status.appSessions?.keptIn === 'memory', text: elsewhere };
  if (!nodesHoldSessions(status)) return { isProblem: false, text: `Sessions are in ${storeNameOf(status)}` };
  const isProblem = losesSessions(status);
  return { isProblem, text: isProblem ? 'Sessions end when their node dies' : 'Sessions survive a crash' };
}

/** `n1 is`, `n1 and n2 are`. */
function subjectOf(nodes: readonly NodeStatus[]): string {
  const ids = nodes.map(({ id }) => id);
  return `${namesOf(ids, 'node')} ${ids.length === 1 ? 'is' : 'are'}`;
}

/** Why no node serves. Null if one does, if there is no app, and during a stop. */
export function explainOutage(status: Status): string | null {
  const members = status.nodes.filter(({ id, health }) => status.ring.includes(id) && health !== 'dead');
  if (status.stopping || !isAppDown(status)) return null;
  if (members.length > 0) return describeSilent(members);
  const coming = wantedNodesOf(status).filter(({ givenUp }) => !givenUp);
  if (coming.length === 0) return 'Limpet has given up starting the app. Restart it below';
  const starting = coming.filter((node) => keptDownUntil(node, status) === null);
  if (starting.length > 0) return `${subjectOf(starting)} starting`;
  const untilMs = Math.min(...coming.flatMap((node) => keptDownUntil(node, status) ?? []));
  return `${subjectOf(coming)} kept down until ${formatTime(untilMs)}`;
}

/** More would not fit into the headline. */
const shownProblemsMax = 3;

function describeProblems(status: Status): string | null {
  if (status.stopping) return 'The cluster is stopping';
  const problems = findCurrentProblems(status, Date.now());
  if (problems.length === 0) return null;
  // The line below the headline explains an outage.
  if (problems[0]?.kind === 'outage') return problems[0].text;
  const shown = problems.slice(0, problems.length > shownProblemsMax ? shownProblemsMax - 1 : undefined);
  const rest = problems.length > shown.length ? [countOf(problems.length - shown.length, 'more problem')] : [];
  return [...shown.map(({ text }) => text), ...rest].join(' · ');
}

function progressOf({ restarts, moving }: Status): string | null {
  if (restarts.length > 1) return `Restarting ${restarts[0]}, then ${countOf(restarts.length - 1, 'more node')}`;
  if (restarts.length === 1) return `Restarting ${restarts[0]}`;
  if (moving === null) return null;
  const move = `${moving.node} is ${moving.kind === 'drain' ? 'draining' : 'joining'}`;
  return moving.total === 0 ? move : `${move}: about ${countOf(moving.left, 'session')} left to move`;
}
