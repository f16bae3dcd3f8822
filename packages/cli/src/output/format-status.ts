import { formatTable } from '@limpet/cli-base/terminal/layout';
import { ago, count, formatAge, formatShare } from '@limpet/cli-base/terminal/units';
import {
  type CurrentProblem,
  findCurrentProblems,
  findOutsideProblems,
  ownSessionsText,
  type ProblemKind,
} from '@limpet/core';
import type { NodeStatus, OutsideStatus, Status, UnsupervisedStatus } from '@limpet/supervisor';
import { formatJobs } from './format-jobs.ts';
import { formatPools, formatVersions } from './format-pools.ts';
import { describeUnsettled, explainUncounted, formatSessionLog } from './format-sessions.ts';
import { formatSleep, warnOfSleep } from './format-sleep.ts';

/** The part of a status that the table shows. */
export interface ShownStatus
  extends Pick<
    Status,
    | 'view'
    | 'settled'
    | 'sessionLog'
    | 'tight'
    | 'lost'
    | 'lostIsExact'
    | 'repository'
    | 'url'
    | 'siteUrl'
    | 'testing'
    | 'admin'
    | 'store'
    | 'appSessions'
    | 'appMemory'
    | 'restartAdvice'
    | 'certificates'
    | 'lane'
    | 'pools'
    | 'versions'
    | 'rollout'
    | 'ring'
    | 'exceptions'
    | 'appFile'
    | 'lastDeaths'
    | 'lastRecall'
    | 'lastDeploy'
    | 'refusals'
    | 'upgrade'
    | 'maintenance'
    | 'jobs'
    | 'sleep'
  > {
  readonly supervisor: Pick<Status['supervisor'], 'pid'>;
  readonly balancers: readonly (Pick<Status['balancers'][number], 'id' | 'pid'> & { readonly health?: string })[];
  readonly nodes: readonly ShownNode[];
  /** The line that names the live commit. */
  readonly live?: string | undefined;
}

type ShownNode = Pick<
  NodeStatus,
  | 'id'
  | 'pid'
  | 'restarts'
  | 'uptimeMs'
  | 'cpu'
  | 'memoryBytes'
  | 'health'
  | 'mode'
  | 'leaving'
  | 'paused'
  | 'sessions'
  | 'inFlight'
  | 'queue'
  | 'reason'
  | 'givenUp'
  | 'full'
  | 'ports'
  | 'sessionShare'
  | 'memoryWarning'
>;

const head = ['node', 'pid', 'status', 'uptime', 'restarts', 'cpu', 'memory', 'sessions', 'in flight'];

/** Lines of `limpet status`. */
export function formatStatus(status: ShownStatus): readonly string[] {
  const { view, nodes, supervisor, balancers, refusals = [] } = status;
  const url = status.siteUrl ?? status.url;
  const isCounted = status.settled && explainUncounted(status) === null;
  const columns = nodes.some(({ queue }) => queue !== undefined) ? [...head, 'queued', 'refused'] : head;
  return [
    ...formatMaintenance(status),
    ...(status.admin.url.includes('#')
      ? [`app ${url}`, `admin ${status.admin.url}`]
      : [`app ${url}   admin ${status.admin.url} (with the token: limpet dashboard)`]),
    [
      ...(nodes.length === 0
        ? []
        : [view === null ? 'starting' : status.settled ? 'settled' : describeUnsettled(status)]),
      `supervisor pid ${supervisor.pid}`,
      ...balancers.map(({ id, pid, health }) => `${id} pid ${pid ?? '-'}${health === 'suspect' ? ' hangs' : ''}`),
      ...(status.lane === 'careful' ? ["Node's HTTP parser (--lane careful)"] : []),
    ].join(' · '),
    ...(status.appFile === null ? [] : [`version ${status.versions[0]?.name ?? '-'} · ${status.appFile}`]),
    ...(status.live === undefined ? [] : [status.live]),
    ...(nodes.length === 0
      ? []
      : [
          '',
          ...formatTable(
            columns,
            nodes.map((node) => cellsOf(node, isCounted)),
          ),
        ]),
    ...formatJobs(status.jobs ?? []),
    ...(status.versions.length > 1 || status.exceptions > 0 ? ['', ...formatVersions(status)] : []),
    ...nodes.flatMap(formatReason),
    ...[...nodes, ...(status.jobs ?? [])].flatMap(({ memoryWarning }) =>
      memoryWarning ? `warning: ${memoryWarning}` : [],
    ),
    ...status.lastDeaths.slice(-1).map(({ node, at, how }) => `last failure: ${node} died ${ago(at)} (${how})`),
    ...(status.testing === undefined ? formatOutcomes(status) : [`${status.testing} is being tested`]),
    ...formatUpgrade(status),
    ...(status.sleep ? [formatSleep(status.sleep), ...warnOfSleep(status.sleep)] : []),
    ...refusals.map(({ at, reason }) => `a request was refused ${ago(at)}: ${reason}`),
    ...nodes.flatMap(({ id, ports }) => ports.map((note) => `${id}: ${note}`)),
    ...nodes.flatMap(formatWeight),
    ...nodes.flatMap(({ id, full }) => (full === undefined ? [] : [`${id} is full: ${full}`])),
    ...(status.certificates ?? []).map(formatCertificate),
    ...formatSessionLog(status),
    ...formatLoss(status),
    ...formatTrouble(status),
    ...formatTight(status),
    ...formatAdvice(status),
    ...(status.restartAdvice ?? []),
    ...status.appMemory,
    ...formatPools(status.pools),
  ];
}

export function formatMaintenance({ maintenance }: Pick<Status, 'maintenance'>): readonly string[] {
  if (maintenance === undefined) return [];
  return [
    maintenance.sinceMs === null
      ? 'MAINTENANCE: everybody gets 503, because its record cannot be read. limpet maintenance on makes a new link, and limpet maintenance off opens the site'
      : `MAINTENANCE for ${formatAge(Date.now() - maintenance.sinceMs)}: visitors get 503. limpet maintenance off opens the site`,
  ];
}

/** The last lines of `limpet status`. The lines above them have the details. */
export const formatProblems = (status: Status): readonly string[] =>
  formatProblemLines(findCurrentProblems(status, Date.now()), status);

/** The same for a site that is asleep. */
export const formatOutsideProblems = (status: OutsideStatus): readonly string[] =>
  formatProblemLines(findOutsideProblems(status), status);

function formatProblemLines(problems: readonly CurrentProblem[], { notifyFailure }: OutsideStatus): readonly string[] {
  const adviceOf = (kind: ProblemKind): string => {
    if (kind.startsWith('backup-')) return ': see journalctl -u limpet-backup';
    return kind === 'notify-failed' && notifyFailure ? ` ${ago(notifyFailure.atMs)}: run limpet notify --test` : '';
  };
  return problems.length === 0 ? [] : ['', ...problems.map(({ kind, text }) => `problem: ${text}${adviceOf(kind)}`)];
}

/** The last rollback, and the deploy that has succeeded since. */
function formatOutcomes({ lastRecall, lastDeploy }: ShownStatus): readonly string[] {
  if (lastRecall === null) return [];
  const { version, hasFailedTest, why, at } = lastRecall;
  const recall = `${version} was ${hasFailedTest ? 'not deployed' : 'rolled back'}: ${why} (${ago(at)})`;
  return lastDeploy === undefined || lastDeploy.at < at
    ? [recall]
    : [recall, `${lastDeploy.version} was deployed ${ago(lastDeploy.at)}`];
}

export const isUpgrading = ({ upgrade }: ShownStatus): boolean =>
  upgrade !== undefined && upgrade.step !== 'done' && upgrade.failure === undefined;

function formatUpgrade(status: ShownStatus): readonly string[] {
  if (status.upgrade === undefined) return [];
  const { from, to, failure } = status.upgrade;
  const state =
    failure !== undefined ? `has stopped: ${failure}` : isUpgrading(status) ? 'is under way' : 'is complete';
  return [`the upgrade from ${from} to ${to} ${state}`];
}

const formatCertificate = ({ file, validUntilMs, warning }: NonNullable<Status['certificates']>[number]): string =>
  warning === undefined
    ? `the certificate from ${file} is valid until ${new Date(validUntilMs).toISOString().slice(0, 10)}`
    : `warning: ${warning}`;

/** Lines of `limpet status` for a cluster whose supervisor is gone. */
export function formatUnsupervised({ url, balancers, nodes, jobs = [] }: UnsupervisedStatus): readonly string[] {
  const cells = nodes.map(({ id, pid, incarnation, health }) => [id, String(pid ?? '-'), `#${incarnation}`, health]);
  return [
    `app ${url ?? '-'}`,
    ['no supervisor', ...[...balancers, ...jobs].map(({ id, pid }) => `${id} pid ${pid}`)].join(' · '),
    ...(cells.length === 0 ? [] : ['', ...formatTable(['node', 'pid', 'start', 'status'], cells)]),
  ];
}

/** The workers count their sessions anew only when a move has ended, and one that is stopped or blocked reports nothing. */
const cellsOf = (node: ShownNode, isCounted: boolean): readonly string[] => [
  node.id,
  node.pid === null ? '-' : String(node.pid),
  stateOf(node),
  node.uptimeMs === null ? '-' : formatAge(node.uptimeMs),
  String(node.restarts),
  ...(node.memoryBytes === 0 ? ['-', '-'] : [formatShare(node.cpu), `${Math.round(node.memoryBytes / 1024 ** 2)} MiB`]),
  isCounted ? String(node.sessions.primary) : '-',
  node.paused || node.health === 'suspect' ? '-' : String(node.inFlight),
  ...(node.queue === undefined ? [] : [String(node.queue.waiting), String(node.queue.refused)]),
];

/** A state that the operator has caused takes precedence over the health that follows from it. */
function stateOf({ pid, health, mode, leaving, paused, givenUp }: ShownNode): string {
  if (paused) return 'paused';
  if (mode === 'drain' || leaving) return pid === null ? 'drained' : 'draining';
  return givenUp ? 'failed' : health;
}

export function formatReason({ id, health, mode, reason, givenUp }: ShownNode): readonly string[] {
  if (reason === null) return [];
  if (health === 'suspect') return [`${id} is suspect: ${reason}`];
  if (mode === 'drain') return [];
  if (givenUp) return [`${id} stays down: ${reason}`];
  return [health === 'alive' ? `${id} is new, and ${reason}` : `${id} is restarting: ${reason}`];
}

/** The status points out sessions that use at least this share of a node's memory. */
const heavyShare = 0.5;

function formatWeight({ id, sessionShare }: ShownNode): readonly string[] {
  if (sessionShare < heavyShare) return [];
  const what = `${id}: sessions take ${formatShare(sessionShare)} of its memory`;
  return [`${what}; limpet sessions --top lists the largest; lower --idle or add nodes`];
}

function formatLoss({ lost, lostIsExact }: ShownStatus): readonly string[] {
  if (lost === 0) return [];
  return [`lost ${lostIsExact ? '' : 'about '}${count(lost, 'session')} with their nodes since the supervisor started`];
}

/** Errors of the external session store. */
function formatTrouble({ repository, store }: ShownStatus): readonly string[] {
  if (repository === null) return [];
  const { refused, restored, lost, lastError } = repository;
  const parts = [
    ...(refused > 0 ? [`${count(refused, 'request')} failed`] : []),
    ...(restored > 0 ? [`${count(restored, 'session')} restored after the store lost data`] : []),
    ...(lost > 0 ? [`${count(lost, 'change')} lost after being acknowledged`] : []),
    ...(lastError ? [`last error at ${new Date(lastError.at).toISOString().slice(0, 19)}Z: ${lastError.text}`] : []),
  ];
  return [
    ...(repository.isCutOff ? [`${store} cannot be used: requests with a session and health checks fail`] : []),
    ...(parts.length === 0 ? [] : [`${store}, since the supervisor started: ${parts.join(', ')}`]),
  ];
}

/** Warns if a node could not carry the load after another's death. */
function formatTight({ tight }: ShownStatus): readonly string[] {
  if (tight === null) return [];
  const { dies, survivor, cpu } = tight;
  return [
    `if ${dies} died now, ${survivor} would need ${formatShare(cpu)} of a processor core; add nodes to share the load`,
  ];
}

/** Explains the effect of a node's death with this store and number of nodes. */
function formatAdvice({ nodes, store, appSessions }: ShownStatus): readonly string[] {
  if (nodes.length === 0) return [];
  if (appSessions && appSessions.keptIn !== 'limpet')
    return [appSessions.warning ?? ownSessionsText[appSessions.keptIn]];
  if (store === 'sealed') return ['sessions are in the cookies of their users: any node serves them'];
  if (store !== 'buddy' && store !== 'memory')
    return [`sessions in ${store}, and in the memory of the node that serves them`];
  if (store === 'memory') return ['sessions have no buddy: they die with their node'];
  const inService = nodes.filter(
    ({ mode, health }) => mode === 'ready' && (health === 'alive' || health === 'suspect'),
  ).length;
  if (inService === 1) return ['one node: when it dies, its sessions wait for the next process'];
  return inService === 2 ? ['two nodes: when one dies, the other carries the load of both'] : [];
}
