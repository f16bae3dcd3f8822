import { formatTable } from '@limpet/cli-base/terminal/layout';
import { count, formatAge, ms } from '@limpet/cli-base/terminal/units';
import type { PoolStatus, Status, UpstreamStatus, VersionFigures } from '@limpet/supervisor';
import { type CountedStatus, explainUncounted } from './format-sessions.ts';

const head = ['upstream', 'health', 'mode', 'weight', 'users', 'in flight', 'requests', 'failed', 'address'];

/** Lines of `limpet status` about external upstreams. */
export const formatPools = (pools: readonly PoolStatus[]): readonly string[] =>
  pools.flatMap((pool) => [
    '',
    `pool ${pool.name} · ${formatPlaces(pool)}`,
    ...formatTable(head, pool.upstreams.map(cellsOf)),
    ...pool.upstreams.flatMap(formatReason),
    ...pool.upstreams.flatMap(formatFailure),
    ...pool.upstreams.flatMap(formatDrain),
    ...formatPoolVersions(pool),
  ]);

const versionHead = ['version', 'new users', 'upstreams', 'users', 'requests', 'failed', 'median', 'p99'];

interface SharedVersion {
  readonly name: string;
  readonly share: number | null;
}

/** The version's percentage of the new users. `serving`: the versions that can get users. The first of them gets the rest. */
function formatNewUsers({ name, share }: SharedVersion, serving: readonly SharedVersion[]): string {
  const place = serving.findIndex((one) => one.name === name);
  if (place === -1) return share ? `0 % (${share} % not served)` : '0 %';
  return `${place === 0 ? serving.slice(1).reduce((rest, one) => rest - (one.share ?? 0), 100) : share} %`;
}

/** Returns no lines for a pool without versions. */
export function formatPoolVersions({ name: pool, versions, upstreams: all }: PoolStatus): readonly string[] {
  if (versions.length === 0) return [];
  const serving = versions.filter(({ name }) =>
    all.some(({ version, mode, health }) => version === name && mode === 'serve' && health !== 'down'),
  );
  const cells = versions.map(({ name, share, upstreams, users, ...figures }) => [
    ...[`${pool}/${name}`, formatNewUsers({ name, share }, serving), upstreams.join(' '), String(users)],
    ...formatFigures(figures),
  ]);
  return formatTable(versionHead, cells);
}

const formatPlaces = ({ hosts, paths }: PoolStatus): string =>
  [hosts.length === 0 ? 'any host' : hosts.join(' '), paths.length === 0 ? 'any path' : paths.join(' ')].join(', ');

function cellsOf(upstream: UpstreamStatus): readonly string[] {
  const { name, health, mode, weight, warmth, users, inFlight, requestsMax, addresses, url } = upstream;
  const { served, errors, refused, broken, late } = upstream.requests;
  const failed = errors + refused + broken + late;
  return [
    ...[
      name,
      health,
      upstream.backup && mode === 'serve' ? 'backup' : mode,
      warmth === 1 ? String(weight) : `${weight} × ${Number(warmth.toFixed(2))}`,
      String(users),
    ],
    requestsMax === null ? String(inFlight) : `${inFlight} of ${requestsMax}`,
    ...[String(served + failed), String(failed)],
    addresses.length > 1 ? `${addresses.length} of ${url}` : (addresses[0] ?? url),
  ];
}

function formatReason({ name, health, reason }: UpstreamStatus): readonly string[] {
  if (reason === null) return [];
  return [health === 'down' ? `${name} is down: ${reason}` : `${name} gets no new users for now: ${reason}`];
}

function formatFailure({ name, reason, lastFailure }: UpstreamStatus): readonly string[] {
  if (!lastFailure || lastFailure.reason === reason) return [];
  return [`${name} last failed ${formatLeft(Math.max(0, Date.now() - lastFailure.at))} ago: ${lastFailure.reason}`];
}

function formatDrain({ name, mode, users, drain }: UpstreamStatus): readonly string[] {
  if (drain === null) return [];
  if (mode === 'off') return [`${name} is drained: it gets no requests until limpet undrain ${name}`];
  return [describeDrain(name, users, drain)];
}

/** `n1: 120 of 300 users left, about 12 min, 25 min at most`. */
export const describeDrain = (name: string, users: number, drain: NonNullable<UpstreamStatus['drain']>): string => {
  // Users with an older cookie are unknown until they send a request, which they may do until their session expires.
  if (users === 0) return `${name}: no user seen lately, earlier ones may come back for ${formatLeft(drain.leftMs)}`;
  const of = drain.from > users ? `${users} of ${count(drain.from, 'user')}` : count(users, 'user');
  const eta = drain.etaMs < drain.leftMs ? `about ${formatLeft(drain.etaMs)}, ` : '';
  return `${name}: ${of} left, ${eta}${formatLeft(drain.leftMs)} at most`;
};

const formatLeft = (left: number): string => (left < 120_000 ? ms(left) : `${Math.round(left / 60_000)} min`);

const appVersionHead = ['version', 'new users', 'nodes', 'sessions', 'requests', 'failed', 'median', 'p99'];

/** Cells for `requests`, `failed`, `median` and `p99`. */
export const formatFigures = ({ requests, errors, latencyMs }: VersionFigures): readonly string[] => [
  ...[String(requests), String(errors)],
  ...(latencyMs === null ? ['-', '-'] : [`${latencyMs.p50} ms`, `${latencyMs.p99} ms`]),
];

function describeRollout({ from, to, moved, isWatched }: NonNullable<Status['rollout']>): string {
  if (isWatched)
    return `${to} has all users of ${from}, and is being monitored for errors: limpet rollback moves them back`;
  if (moved === 0) return `the users of ${from} will move to ${to}`;
  return moved < 100 ? `${moved} % of the sessions of ${from} are moving to ${to}` : `${to} takes all users of ${from}`;
}

/** Lines about the app's versions and pins. */
export function formatVersions(
  status: CountedStatus & Pick<Status, 'versions' | 'rollout' | 'ring' | 'exceptions' | 'settled'>,
): readonly string[] {
  const { versions, rollout, ring, exceptions: pins } = status;
  const isCounted = status.settled && explainUncounted(status) === null;
  const serving = versions.filter(({ nodes }) => nodes.some((node) => ring.includes(node)));
  const kept = versions.filter(({ keptUntilMs }) => typeof keptUntilMs === 'number');
  const cells = versions.map(({ name, share, nodes, sessions, ...figures }) => [
    ...[name, formatNewUsers({ name, share }, serving), nodes.join(' ') || '-', isCounted ? String(sessions) : '-'],
    ...formatFigures(figures),
  ]);
  return [
    ...formatTable(appVersionHead, cells),
    ...kept.map(({ name, nodes, keptUntilMs }) =>
      nodes.length === 0
        ? `${name} has ended: its nodes are stopping`
        : `${name} is kept for open pages, and ends in ${formatAge(Number(keptUntilMs) - Date.now())}`,
    ),
    ...(rollout === null || kept.some(({ name }) => name === rollout.from) ? [] : [describeRollout(rollout)]),
    ...(pins === 0 ? [] : [`${count(pins, 'user')} pinned by limpet move, a link or a page load`]),
  ];
}
