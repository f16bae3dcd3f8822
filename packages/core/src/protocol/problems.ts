/** The one list of a cluster's current problems, for `limpet status`, the dashboard and the notifications. It runs in browsers too. */

export type ProblemKind =
  | 'outage'
  | 'store-failing'
  | 'requests-failing'
  | 'session-log'
  | 'node-down'
  | 'node-silent'
  | 'node-full'
  | 'job-crashing'
  | 'job-failed'
  | 'job-overdue'
  | 'upstream-down'
  | 'certificate-expiring'
  | 'backup-failed'
  | 'backup-overdue'
  | 'notify-failed';

export interface CurrentProblem {
  readonly kind: ProblemKind;
  /** The nodes or the job that it concerns. */
  readonly names: readonly string[];
  /** A few words, without any text of the app. */
  readonly text: string;
  /** False if it may pass by itself in a moment, or if the owner has caused it. */
  readonly needsOwner: boolean;
}

/** What became of the last backups of a service. */
export interface BackupHealth {
  /** Null before the first. */
  readonly outcome: 'complete' | 'incomplete' | 'failed' | null;
  /** When the last complete one began, in milliseconds since the epoch. */
  readonly completeAtMs?: number | null;
  /** The last complete one is older than two days. */
  readonly isOverdue: boolean;
}

interface ProblemNode {
  readonly id: string;
  readonly version: string;
  readonly health: string;
  readonly mode: string;
  readonly paused: boolean;
  readonly reason: string | null;
  readonly givenUp: boolean;
  readonly failsToStart?: true;
  readonly full?: string;
}

interface ProblemJob {
  readonly id: string;
  readonly schedule: string | null;
  readonly failure?: string;
  readonly isOverdue?: true;
  readonly wasAborted?: true;
}

/** The part of the status that the rule reads. */
export interface ProblemFacts {
  readonly stopping?: true;
  readonly ring: readonly string[];
  readonly restarts: readonly string[];
  readonly versions: readonly { readonly name: string }[];
  readonly rollout: { readonly from: string } | null;
  readonly lastRecall: { readonly version: string } | null;
  readonly nodes: readonly ProblemNode[];
  readonly balancers: readonly { readonly health: string }[];
  readonly jobs?: readonly ProblemJob[];
  readonly pools: readonly {
    readonly upstreams: readonly { readonly mode: string; readonly health: string; readonly warmth: number | null }[];
  }[];
  readonly sessionLog: { readonly problems: readonly string[] } | null;
  readonly repository: { readonly isCutOff?: true } | null;
  readonly refusesWrites?: true;
  readonly recentRequests?: { readonly failingForMs: number | null };
  readonly certificates?: readonly { readonly validUntilMs: number; readonly warning?: string }[];
  readonly backup?: BackupHealth;
  readonly notifyFailure?: { readonly how: string };
}

/** A shorter run of errors, as during a restart of the database, needs nobody. */
const failingMsMin = 2 * 60_000;
const namesMax = 4;

const problem = (
  kind: ProblemKind,
  text: string,
  needsOwner = true,
  names: readonly string[] = [],
): CurrentProblem => ({
  kind,
  names,
  text,
  needsOwner,
});

const countOf = (count: number, noun: string): string => `${count} ${noun}${count === 1 ? '' : 's'}`;
const idsOf = (nodes: readonly ProblemNode[]): readonly string[] => nodes.map(({ id }) => id);
const isSilent = ({ paused, health }: ProblemNode): boolean => paused || health === 'suspect';

/** `n1 is paused`, `n1 and n2 are not responding`. */
export function describeSilent(nodes: readonly ProblemNode[]): string {
  const who =
    nodes.length > namesMax ? countOf(nodes.length, 'node') : new Intl.ListFormat('en-GB').format(idsOf(nodes));
  return `${who} ${nodes.length === 1 ? 'is' : 'are'} ${nodes.every(({ paused }) => paused) ? 'paused' : 'not responding'}`;
}

/** Whether there is an app, and none of its nodes responds. */
export const isAppDown = ({ nodes, ring }: Pick<ProblemFacts, 'nodes' | 'ring'>): boolean =>
  nodes.length > 0 && nodes.every((node) => !ring.includes(node.id) || node.health === 'dead' || isSilent(node));

/** The worst first. It reads only the present state, so nothing stays in the list after it has ended. `nowMs` is since the epoch. */
export function findCurrentProblems(status: ProblemFacts, nowMs: number): readonly CurrentProblem[] {
  if (status.stopping) return [];
  const { certificates = [] } = status;
  const expiries = certificates.flatMap(({ warning, validUntilMs }) => (warning === undefined ? [] : validUntilMs));
  return [
    ...findOutage(status),
    ...findStoreProblems(status),
    ...findFailingRequests(status),
    ...findNodeProblems(status),
    ...(status.jobs ?? []).flatMap(findJobProblem),
    ...findUpstreamProblems(status),
    ...findCertificateProblem(expiries, nowMs),
    ...findOutsideProblems(status),
  ];
}

function findOutage(status: ProblemFacts): readonly CurrentProblem[] {
  if (isAppDown(status))
    return [problem('outage', status.pools.length === 0 ? 'Nothing is served' : 'The app is not served', false)];
  const hasBalancer = status.balancers.some(({ health }) => health === 'alive');
  return hasBalancer ? [] : [problem('outage', 'Nothing is served: no balancer is up', false)];
}

function findStoreProblems({ repository, sessionLog, refusesWrites }: ProblemFacts): readonly CurrentProblem[] {
  if (repository?.isCutOff) return [problem('store-failing', 'The session store cannot be used')];
  if (refusesWrites) return [problem('store-failing', `The session ${repository ? 'store' : 'log'} refuses writes`)];
  return sessionLog?.problems.length ? [problem('session-log', 'The session log has a problem', false)] : [];
}

function findFailingRequests({ recentRequests }: ProblemFacts): readonly CurrentProblem[] {
  const forMs = recentRequests?.failingForMs ?? null;
  return forMs === null ? [] : [problem('requests-failing', 'Most requests are failing', forMs >= failingMsMin)];
}

function findNodeProblems({ nodes, restarts, versions, rollout, lastRecall }: ProblemFacts): readonly CurrentProblem[] {
  const staysDown = ({ givenUp, mode, failsToStart }: ProblemNode): boolean =>
    givenUp || (mode === 'ready' && failsToStart === true);
  const isDead = ({ id, mode, health, reason }: ProblemNode): boolean =>
    mode === 'ready' && health === 'dead' && reason !== null && !restarts.includes(id);
  // A deploy whose nodes do not start is rolled back, which ends the problem.
  const hasNoFallback = ({ version }: ProblemNode): boolean =>
    rollout === null ? version === versions[0]?.name : lastRecall?.version === rollout.from && version !== rollout.from;
  const down = nodes.filter((node) => staysDown(node) || isDead(node));
  const lost = down.filter((node) => staysDown(node) && hasNoFallback(node));
  const silent = nodes.filter(isSilent);
  const full = nodes.find((node) => node.full !== undefined);
  const downText = `${down.length} of ${countOf(nodes.length, 'node')} down`;
  return [
    ...(down.length > 0 ? [problem('node-down', downText, lost.length > 0, idsOf(lost.length > 0 ? lost : down))] : []),
    ...(silent.length > 0 ? [problem('node-silent', describeSilent(silent), false, idsOf(silent))] : []),
    ...(full ? [problem('node-full', `${full.id} refuses new sessions`, true, [full.id])] : []),
  ];
}

function findJobProblem({ id, schedule, failure, isOverdue, wasAborted }: ProblemJob): readonly CurrentProblem[] {
  if (failure === undefined) return [];
  if (isOverdue) return [problem('job-overdue', `The job ${id} is overdue`, true, [id])];
  if (schedule === null) return [problem('job-crashing', `The job ${id} keeps failing`, true, [id])];
  return [problem('job-failed', `The job ${id} ${wasAborted ? 'was aborted' : 'has failed'}`, !wasAborted, [id])];
}

function findUpstreamProblems({ pools }: ProblemFacts): readonly CurrentProblem[] {
  const upstreams = pools.flatMap((pool) => pool.upstreams).filter(({ mode }) => mode !== 'off');
  const failing = upstreams.filter(({ health, warmth }) => health === 'down' || warmth === 0).length;
  return failing > 0
    ? [problem('upstream-down', `${failing} of ${countOf(upstreams.length, 'upstream')} failing`)]
    : [];
}

/** `expiries`: the ends of the certificates that have a warning. */
export function findCertificateProblem(expiries: readonly number[], nowMs: number): readonly CurrentProblem[] {
  if (expiries.length === 0) return [];
  const firstMs = Math.min(...expiries);
  // Swedes write 2027-01-31.
  const day = new Intl.DateTimeFormat('sv', { timeZone: 'UTC' }).format(firstMs);
  return [problem('certificate-expiring', `A certificate ${firstMs > nowMs ? 'expires' : 'expired'} on ${day}`)];
}

/** The problems that a site can also have while no supervisor runs. */
export const findOutsideProblems = ({
  backup,
  notifyFailure,
}: Pick<ProblemFacts, 'backup' | 'notifyFailure'>): readonly CurrentProblem[] => [
  ...findBackupProblem(backup),
  ...(notifyFailure ? [problem('notify-failed', `The last notification has failed (${notifyFailure.how})`)] : []),
];

function findBackupProblem(backup: BackupHealth | undefined): readonly CurrentProblem[] {
  if (backup?.outcome === 'failed') return [problem('backup-failed', 'The last backup has failed')];
  if (backup?.outcome === 'incomplete') return [problem('backup-failed', 'The last backup is incomplete')];
  return backup?.isOverdue ? [problem('backup-overdue', 'The last backup is older than two days')] : [];
}
