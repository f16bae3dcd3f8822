import type { PoolStatus, Status, VersionStatus } from '@limpet/supervisor';
import { ActionButton } from '../actions/node-buttons.tsx';
import type { ActionHandler } from '../actions/preview.ts';
import { formatSessions } from '../actions/preview.ts';
import { formatCount, formatPercent, namesOf } from '../style/format.ts';
import { type FigureRow, FigureTable, latencyCells, type TableCell } from './figure-table.tsx';
import { describeOutcomes, describeShare, describeVersion, isWatched, mayRecall } from './version-state.ts';

/** Compares the versions of the app during a canary or a deploy, and says how the last one has ended. */
export function AppVersions({ status, operate }: { status: Status; operate: ActionHandler }) {
  const { versions, rollout } = status;
  const outcomes = describeOutcomes(status);
  if (versions.length < 2 && outcomes.length === 0) return null;
  const movesUsers = rollout !== null && rollout.stage === undefined && !isWatched(status);
  const serving = versions.filter(({ nodes }) => nodes.some((node) => status.ring.includes(node)));
  const rows = versions.map((version): FigureRow => {
    const { name, sessions } = version;
    // During a rollout, its progress decides where new users go.
    const isMoving = movesUsers && (rollout.from === name || rollout.to === name);
    return {
      name,
      state: <span class="state">{describeVersion(version, status)}</span>,
      notes: [],
      cells: [
        ['New users', isMoving ? '–' : describeShare(version, serving)],
        ['Sessions', formatSessions(sessions, status)],
        ...trafficCells(version, versions[0]),
      ],
      buttons: mayRecall(version, status) && (
        <>
          {rollout === null && (
            <ActionButton verb="promote" target={name} click={() => operate({ kind: 'promote', version: name })} />
          )}
          <ActionButton
            verb="recall"
            target={name}
            click={() => operate({ kind: 'recall', pool: null, version: name })}
          />
        </>
      ),
    };
  });
  return (
    <section class="card figures" aria-label="Versions">
      <header>
        <h2>Versions</h2>
        {versions.length > 1 && <span class="soft">Totals since each version started</span>}
      </header>
      {versions.length > 1 && <FigureTable subject="Version" rows={rows} />}
      {movesUsers && (
        <label class="rollout">
          Users are moving from {rollout.from} to {rollout.to}: {rollout.moved} %{' '}
          <progress max={100} value={rollout.moved} />
        </label>
      )}
      {outcomes.map((outcome) => (
        <p key={outcome}>{outcome}</p>
      ))}
    </section>
  );
}

export function PoolVersions({ pool, operate }: { pool: PoolStatus; operate: ActionHandler }) {
  if (pool.versions.length === 0) return null;
  // A recall drains the upstreams and leaves the configured share unchanged.
  const serving = pool.versions.filter(({ name }) =>
    pool.upstreams.some(({ version, mode, health }) => version === name && mode === 'serve' && health !== 'down'),
  );
  const rows = pool.versions.map((version): FigureRow => {
    const { name, share, upstreams, users } = version;
    const isDrained = pool.upstreams.every((one) => one.version !== name || one.mode === 'off');
    return {
      name,
      state: <span class="state">{isDrained ? 'drained' : `on ${namesOf(upstreams, 'upstream')}`}</span>,
      notes: [],
      cells: [
        ['New users', describeShare(version, serving)],
        ['Users', formatCount(users)],
        ...trafficCells(version, pool.versions[0]),
      ],
      buttons: share !== null && !isDrained && (
        <ActionButton
          verb="recall"
          target={name}
          click={() => operate({ kind: 'recall', pool: pool.name, version: name })}
        />
      ),
    };
  });
  return (
    <section class="card figures" aria-label={`Versions in ${pool.name}`}>
      <header>
        <h2>Versions in {pool.name}</h2>
        <span class="soft">Totals since the supervisor started</span>
      </header>
      <FigureTable subject="Version" rows={rows} />
    </section>
  );
}

type Version = Omit<VersionStatus, 'nodes' | 'sessions' | 'keptUntilMs'>;

const errorPercentOf = ({ errors, requests }: Version): number => (100 * errors) / Math.max(1, requests);

/** An error rate of more than twice the main version's is highlighted. */
const trafficCells = (version: Version, main = version): readonly TableCell[] => [
  ['Requests', formatCount(version.requests)],
  ['5xx', formatCount(version.errors)],
  [
    'Error rate',
    version.requests === 0 ? '–' : formatPercent(errorPercentOf(version)),
    errorPercentOf(version) > 2 * errorPercentOf(main),
  ],
  ...latencyCells(version.latencyMs),
];
