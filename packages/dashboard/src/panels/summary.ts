import type { JobStatus, NodeStatus, Status } from '@limpet/supervisor';
import { describeOwnSessions, losesSessions, nodesHoldSessions, storeNameOf } from '../actions/preview.ts';
import { isSilent, isSingle, keptDownUntil, wantedNodesOf } from '../map/node-state.ts';
import { capitalize, countOf, formatTime, listOf, namesOf } from '../style/format.ts';

/** The state of the cluster in one line. Planned work, such as a drain or a restart, is not a problem while requests are served. */
export function summarize(status: Status): { readonly isProblem: boolean; readonly text: string } {
  const problem = problemOf(status);
  const progress = progressOf(status);
  if (problem !== null) return { isProblem: true, text: problem };
  if (progress !== null) return { isProblem: false, text: progress };
  if (status.nodes.length === 0) return { isProblem: false, text: 'All upstreams in service are up' };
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

const describeSilent = (nodes: readonly NodeStatus[]): string =>
  `${subjectOf(nodes)} ${nodes.every(({ paused }) => paused) ? 'paused' : 'not responding'}`;

/** Why no node serves. Null if one does, if there is no app, and during a stop. */
export function explainOutage(status: Status): string | null {
  const members = status.nodes.filter(({ id, health }) => status.ring.includes(id) && health !== 'dead');
  if (status.stopping || status.nodes.length === 0 || !members.every(isSilent)) return null;
  if (members.length > 0) return describeSilent(members);
  const coming = wantedNodesOf(status).filter(({ givenUp }) => !givenUp);
  if (coming.length === 0) return 'Limpet has given up starting the app. Restart it below';
  const starting = coming.filter((node) => keptDownUntil(node, status) === null);
  if (starting.length > 0) return `${subjectOf(starting)} starting`;
  const untilMs = Math.min(...coming.flatMap((node) => keptDownUntil(node, status) ?? []));
  return `${subjectOf(coming)} kept down until ${formatTime(untilMs)}`;
}

function problemOf(status: Status): string | null {
  const { sessionLog, nodes, pools, restarts, balancers, repository, abandonedRestart } = status;
  if (status.stopping) return 'The cluster is stopping';
  if (explainOutage(status) !== null) return pools.length === 0 ? 'Nothing is served' : 'The app is not served';
  if (!balancers.some(({ health }) => health === 'alive')) return 'Nothing is served: no balancer is up';
  if (repository?.isCutOff) return `${storeNameOf(status)} cannot be used`;
  if (sessionLog?.problems.length) return 'The session log has a problem';
  // The first sentence has the node and its fault. Remedies follow.
  if (abandonedRestart !== undefined) return capitalize(abandonedRestart.split('. ')[0] ?? '');
  const down = nodes.filter(
    ({ id, health, mode, reason, givenUp, failsToStart }) =>
      givenUp ||
      (mode === 'ready' && (failsToStart || (health === 'dead' && reason !== null && !restarts.includes(id)))),
  ).length;
  if (down > 0) return `${down} of ${countOf(nodes.length, 'node')} down`;
  if (nodes.some(isSilent)) return describeSilent(nodes.filter(isSilent));
  const full = nodes.find((node) => node.full !== undefined);
  if (full !== undefined) return `${full.id} refuses new sessions`;
  const jobs = status.jobs?.filter(({ failure }) => failure !== undefined) ?? [];
  if (jobs.length > 0) return describeJobs(jobs);
  const upstreams = pools.flatMap((pool) => pool.upstreams).filter(({ mode }) => mode !== 'off');
  const failing = upstreams.filter(({ health, warmth }) => health === 'down' || warmth === 0).length;
  return failing > 0 ? `${failing} of ${countOf(upstreams.length, 'upstream')} failing` : null;
}

/** More would not fit into the headline. */
const namedJobsMax = 3;

function describeJobs(jobs: readonly JobStatus[]): string {
  if (jobs.length > namedJobsMax) return `${jobs.length} jobs have failed or are overdue`;
  const faults = jobs.map(
    ({ id, schedule, isOverdue }) =>
      `${id} ${isOverdue ? 'is overdue' : schedule === null ? 'keeps failing' : 'has failed'}`,
  );
  return `${jobs.length === 1 ? 'The job' : 'Jobs:'} ${listOf(faults)}`;
}

function progressOf({ restarts, moving }: Status): string | null {
  if (restarts.length > 1) return `Restarting ${restarts[0]}, then ${countOf(restarts.length - 1, 'more node')}`;
  if (restarts.length === 1) return `Restarting ${restarts[0]}`;
  if (moving === null) return null;
  const move = `${moving.node} is ${moving.kind === 'drain' ? 'draining' : 'joining'}`;
  return moving.total === 0 ? move : `${move}: about ${countOf(moving.left, 'session')} left to move`;
}
