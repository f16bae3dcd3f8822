import { count, formatAge, formatWhole, ms } from '@limpet/cli-base/terminal/units';
import { flagOf, formatValue, type OptionName, options } from '@limpet/config';
import { ownSessionsFate, ownSessionsText } from '@limpet/core';
import type { ClusterEvent, DeathReport } from '@limpet/supervisor';

/** The log line for a node's death. */
export function formatDeath(death: DeathReport): string {
  return [
    `${death.node} died (${death.how})`,
    formatTaken(death),
    ...inTheirOrder(
      death,
      death.servedAfterMs === null ? [] : [`users served again after ${ms(death.servedAfterMs)}`],
      death.copiesAfterMs === null ? [] : [`takeover complete after ${ms(death.copiesAfterMs)}`],
    ),
    ...(death.backAfterMs === null ? [] : [`${death.node} back after ${ms(death.backAfterMs)}`]),
    ...(death.downMs === undefined ? [] : [`${death.node} stays down for ${formatAge(death.downMs)}`]),
  ].join(' · ');
}

/** What `limpet kill` prints. It leaves out the steps that this failover does not have. */
export function formatKill(death: DeathReport): readonly string[] {
  const { node, successor = 'buddies', complete, downMs } = death;
  const line = (title: string, text: string): string => `  ${title.padEnd(26)} ${text}`;
  const time = (title: string, value: number | null, otherwise: string | null): readonly string[] =>
    [value === null ? otherwise : ms(value)].flatMap((text) => (text === null ? [] : line(title, text)));
  return [
    `${node} died (${death.how})`,
    `  ${formatTaken(death)}`,
    ...time('detected after', death.detectedMs, 'not measured'),
    ...(successor === 'buddies' ? time('buddies promoted after', promotedMs(death), 'not measured') : []),
    ...inTheirOrder(
      death,
      time('users served again after', death.servedAfterMs, successor === 'next-worker' ? null : 'not measured'),
      time('takeover complete after', death.copiesAfterMs, complete || successor !== 'buddies' ? null : 'not yet'),
    ),
    ...(downMs === undefined
      ? time(`${node} back after`, death.backAfterMs, 'not back yet')
      : [line(`${node} stays down for`, formatAge(downMs))]),
  ];
}

/** A takeover of few sessions may be complete before the first of them is served. */
function inTheirOrder(death: DeathReport, served: readonly string[], takeover: readonly string[]): readonly string[] {
  const isTakeoverFirst = death.copiesAfterMs !== null && death.copiesAfterMs < (death.servedAfterMs ?? 0);
  return isTakeoverFirst ? [...takeover, ...served] : [...served, ...takeover];
}

/** Time from the signal to the view that promotes the buddies. It is known only if the supervisor sent the signal. */
const promotedMs = (death: DeathReport): number | null =>
  death.detectedMs === null ? null : death.detectedMs + death.publishedMs;

function formatTaken(death: DeathReport): string {
  const { sessions, ownSessions, successor } = death;
  if (ownSessions !== undefined && !sessions)
    return `${successor === 'next-worker' ? '' : 'other nodes serve its users, and '}${ownSessionsFate[ownSessions]}`;
  const taken = describeSessions(death);
  return ownSessions === undefined || ownSessions === 'store' ? taken : `${taken}; ${ownSessionsText[ownSessions]}`;
}

/** `1 session moved to n4`. */
function describeSessions({ node, sessions: all, took, lost, lostIsExact, successor }: DeathReport): string {
  if (all === null) return 'its sessions were not counted';
  const takers = Object.entries(took)
    .filter(([, n]) => n > 0)
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
  const kept = all - (lost ?? 0);
  const verb = (n: number, one: string, several: string): string => `${sessions(n)} ${n === 1 ? one : several}`;
  const losses = lost ? [`${lostIsExact ? '' : 'about '}${verb(lost, 'was', 'were')} lost`] : [];
  if (kept <= 0) return losses[0] ?? (successor === 'others' ? 'no session was lost' : 'it had no sessions');
  // The takeover is under way, or a node has died with its count.
  const isPartial = takers.reduce((sum, [, n]) => sum + n, 0) < kept;
  if (isPartial && successor === 'next-worker' && takers.length > 0)
    return [`about ${verb(kept, 'goes', 'go')} to the next worker`, ...losses].join(', and ');
  if (isPartial && (successor === 'buddies' || takers.length > 0))
    return [`other workers serve its users, who have about ${sessions(kept)}`, ...losses].join(', and ');
  if (takers.length === 0)
    return successor === 'others'
      ? `${verb(kept, 'stays', 'stay')} in the store`
      : `${verb(kept, 'waits', 'wait')} for the next worker`;
  const nameOf = (taker: string): string => (taker === node ? `the new worker of ${node}` : taker);
  const to = takers.map(([taker, n]) => (takers.length === 1 ? nameOf(taker) : `${nameOf(taker)} (${formatWhole(n)})`));
  return [`${sessions(kept)} moved to ${new Intl.ListFormat('en-GB').format(to)}`, ...losses].join(', and ');
}

type StartFailure = Pick<EventOf<'all-failed'>, 'reason' | 'shownAs'>;

/** Why a node did not start. The app's own error is not repeated, because its output already shows it. */
export const formatReason = ({ reason, shownAs }: StartFailure): string =>
  shownAs === 'app-error' ? 'its own error is shown above' : reason;

/** For the lines that come once for each node and each try. These do not repeat a refusal either. */
export const formatBriefReason = (failure: StartFailure): string =>
  failure.shownAs === 'refusal' ? 'the reason is shown above' : formatReason(failure);

type ReattachmentEvent = ClusterEvent & { readonly kind: 'adopted' };
type ShownDifference = ReattachmentEvent['differences'][number];

/** `took over 3 nodes and 1 balancer from the former supervisor`. */
export function formatReattachment({ nodes, balancers }: ReattachmentEvent): string {
  const workers = nodes.length === 0 ? '' : `${count(nodes.length, 'node')} and `;
  return `took over ${workers}${count(balancers.length, 'balancer')} from the former supervisor`;
}

const remedies: { readonly [takes in ShownDifference['takes']]: string } = {
  now: 'applied now',
  restart: 'applies when a node restarts: limpet restart',
  scale: 'not applied until: limpet scale',
  stop: 'not applied until: limpet stop, limpet start',
};

const reloads: { readonly [takes in ShownDifference['takes']]: string } = {
  now: 'applied now',
  restart: 'the nodes restart one at a time',
  scale: 'nodes join or leave now',
  stop: 'cannot change while the cluster runs: not applied until limpet stop, limpet start',
};

const leftCode =
  'a reload does not load code while another version is running, or after a rollback. To load it, run limpet deploy or limpet restart';

const leftSetting =
  'not applied, because new workers could get the code or the environment of another version, or of one that was rolled back. Run limpet deploy or limpet restart, and then reload again';

/** Whether a reload has left out a setting, and not only changed code. */
export const isLeftSetting = ({ option, isLeft }: ShownDifference): boolean =>
  isLeft === true && option !== 'code' && option !== 'app';

function describeReload(difference: ShownDifference): string {
  if (!difference.isLeft) return reloads[difference.takes];
  return isLeftSetting(difference) ? leftSetting : leftCode;
}

/** One line, with advice, for each option of this start that differs from the running cluster. */
export const formatDifferences = (differences: readonly ShownDifference[]): readonly string[] =>
  differences.map((difference) => `${formatChange(difference)}; ${remedies[difference.takes]}`);

export function formatReload(differences: readonly ShownDifference[]): readonly string[] {
  if (differences.length === 0) return ['configuration reloaded: nothing has changed'];
  const lines = differences.map((one) => `  ${formatChange(one)}; ${describeReload(one)}`);
  return ['configuration reloaded', ...lines];
}

export function formatChange({ option, running, given }: ShownDifference): string {
  if (option === 'code') return given;
  // Only a digest of some values is recorded.
  if (running === 'as it was') return `${option in options ? flagOf(option) : `the app's ${option}`} has changed`;
  if (!(option in options)) return `${option}: was ${running}, now ${given}`;
  const { reader } = options[option as OptionName];
  const format = (value: string): string => (/^[1-9]\d*$/.test(value) ? formatValue(reader, Number(value)) : value);
  return `${flagOf(option)}: was ${format(running)}, now ${format(given)}`;
}

type EventOf<Kind extends ClusterEvent['kind']> = ClusterEvent & { readonly kind: Kind };

/** `1,204 sessions`. */
const sessions = (n: number): string => count(n, 'session').replace(/\d+/, formatWhole(n));

/** Formats the events of saving and loading sessions. Returns null for any other event. */
export function formatPersistence(event: ClusterEvent): string | null {
  if (event.kind === 'sessions-loaded') return formatLoaded(event);
  if (event.kind === 'sessions-set-aside') return formatSetAside(event);
  return event.kind === 'sessions-saved' ? formatSaved(event) : null;
}

const untilSecretIsBack = 'they are kept until they expire, and work again when --secret-file has that secret';

/** `1,204 sessions loaded in 120 ms, 3 expired`. */
function formatLoaded(event: EventOf<'sessions-loaded'>): string {
  const { expired, unverified, missing } = event;
  return [
    `${sessions(event.sessions)} loaded in ${ms(event.ms)}`,
    ...(expired > 0 ? [`${formatWhole(expired)} expired`] : []),
    ...(unverified > 0 ? [`${formatWhole(unverified)} signed with another secret: ${untilSecretIsBack}`] : []),
    ...(missing > 0 ? [`${formatWhole(missing)} not loaded: their file cannot be read`] : []),
  ].join(', ');
}

/** `n1.1.app.sessions is not loaded: …; it is now called …`. */
function formatSetAside({ file, now, why, sessions: held }: EventOf<'sessions-set-aside'>): string {
  const what = held === null ? 'saved sessions' : sessions(held);
  return `${what} in ${file} cannot be loaded completely: ${why}; the file is now called ${now}`;
}

const keptInMemory =
  'kept only in memory: the run directory is on a tmpfs, which is empty after a reboot and in a new container. To keep the sessions, put it on a disk or a volume';

/** `1,204 sessions saved in 120 ms`. */
function formatSaved(event: EventOf<'sessions-saved'>): string {
  const saved = `${sessions(event.sessions)} ${event.isInMemory ? keptInMemory : `saved in ${ms(event.ms)}`}`;
  if (event.unsaved === 0 && event.keptIn === undefined) return event.why === null ? saved : `${saved}; ${event.why}`;
  const what = event.unsaved === 0 ? 'sessions' : sessions(event.unsaved);
  const lost = `${what} not saved: ${event.why}${formatSavedIn(event.keptIn)}`;
  return event.sessions === 0 ? lost : `${saved}; ${lost}`;
}

/** Where unsaved sessions still are, as the end of a sentence. */
export const formatSavedIn = (folder: string | undefined): string =>
  folder === undefined
    ? ''
    : `; the session log stays in ${folder}: the next \`limpet start\` loads it and \`limpet stop\` saves it, unless a reboot has deleted it`;
