import { ownSessionsFate, ownSessionsText } from '@limpet/core/shown-status';
import type { DeathReport, Status } from '@limpet/supervisor';
import {
  describeOwnSessions,
  describeStore,
  losesSessions,
  nodesHoldSessions,
  storeNameOf,
} from '../actions/preview.ts';
import { isSingle, keptDownUntil, wantedNodesOf } from '../map/node-state.ts';
import { capitalize, countOf, formatCount, formatMs, formatTime, namesMax } from '../style/format.ts';

/** Shows the progress of the latest failover. */
export function FailoverPanel({ status, kill }: { status: Status; kill: (node: string) => void }) {
  const death = status.lastDeaths.at(-1);
  return (
    <section class="card story" aria-labelledby="story">
      {death === undefined ? <Quiet status={status} kill={kill} /> : <Report death={death} status={status} />}
    </section>
  );
}

function Quiet({ status, kill }: { status: Status; kill: (node: string) => void }) {
  const victim = losesSessions(status) || status.stopping ? undefined : status.ring[1];
  return (
    <>
      <h2 id="story">No node has died</h2>
      <p>{describeProtection(status)}</p>
      {victim !== undefined && (
        <button type="button" class="main" onClick={() => kill(victim)}>
          Kill {victim} …
        </button>
      )}
    </>
  );
}

function describeProtection(status: Status): string {
  if (status.appSessions === null) {
    const next = isSingle(status) ? 'Limpet starts it again' : 'other nodes serve its users';
    return `The app has shown no sessions yet. If a node dies, ${next}.`;
  }
  const elsewhere = describeOwnSessions(status);
  if (elsewhere !== null) return `${elsewhere}.`;
  if (losesSessions(status)) return 'In this cluster, sessions end when their node dies.';
  if (!nodesHoldSessions(status)) return `${describeStore(status)} If a node dies, no session ends.`;
  const reader = isSingle(status)
    ? 'its next process reads the log and serves'
    : 'the other nodes read its log and serve';
  return `Each change of a session is written to a log before the response is sent. If a node dies, ${reader} its users.`;
}

/** Nothing if the node has been drained or removed before its return. */
function describeReturn(
  { node, downMs, backAfterMs }: DeathReport,
  status: Status,
): (readonly [string, number | null])[] {
  if (backAfterMs !== null) return [[`${node} is back`, backAfterMs]];
  const wanted = wantedNodesOf(status).find(({ id }) => id === node);
  if (wanted === undefined) return [];
  const isKeptDown = downMs !== undefined && keptDownUntil(wanted, status) !== null;
  return [isKeptDown ? [`${node} is kept down for`, downMs] : [`${node} is back`, null]];
}

function Report({ death, status }: { death: DeathReport; status: Status }) {
  const { node, sessions, took, lost, how, at, successor, ownSessions } = death;
  const hosts = Object.entries(took)
    .filter(([, count]) => count > 0)
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
  const isCounted = successor !== 'buddies' || hosts.reduce((sum, [, count]) => sum + count, 0) === sessions;
  const isInStore = !nodesHoldSessions(status) && describeOwnSessions(status) === null;
  const steps: readonly (readonly [string, number | null])[] = [
    // Only a kill by the supervisor has a known start.
    ...(death.detectedMs === null ? [] : [['Death detected', death.detectedMs] as const]),
    ...(successor === 'next-worker'
      ? []
      : ([
          [
            successor === 'others' ? 'Other nodes informed' : 'Buddies promoted',
            (death.detectedMs ?? 0) + death.publishedMs,
          ],
          ['Users served again', death.servedAfterMs],
        ] as const)),
    ...(successor === 'buddies' ? [['Takeover complete', death.copiesAfterMs] as const] : []),
    ...describeReturn(death, status),
  ];
  return (
    <>
      <h2 id="story">
        {node} died
        {isInStore && `, its sessions are in ${storeNameOf(status)}`}
        {!isInStore && sessions !== null && sessions > 0 && lost === 0 && ownSessions === undefined
          ? `, ${isCounted ? 'its' : 'about'} ${countOf(sessions, 'session')} survived`
          : ''}
      </h2>
      <p class="when">
        {formatTime(at)} · {how}
      </p>
      {death.error !== null && (
        <p class="app-error">
          <code>{death.error}</code>
        </p>
      )}
      {isInStore && <p>{describeStore(status)}</p>}
      {ownSessions !== undefined && successor !== 'next-worker' && <p>Other nodes took over its users.</p>}
      {ownSessions !== undefined && (
        <p class={ownSessions === 'store' ? undefined : 'warning'}>
          {capitalize((sessions ? ownSessionsText : ownSessionsFate)[ownSessions])}.
        </p>
      )}
      {hosts.length > namesMax && <p>{hosts.length} nodes took over its sessions.</p>}
      {hosts.length > 0 && hosts.length <= namesMax && (
        <p class="took">
          {hosts.map(([host, count]) => (
            <span key={host}>
              <b>{formatCount(count)}</b> to {host === node ? `the new worker of ${node}` : host}
            </span>
          ))}
        </p>
      )}
      {lost !== null && lost > 0 && <p class="warning">{countOf(lost, 'session')} lost with the process.</p>}
      <ol class="steps" aria-live="polite">
        {steps.map(([what, ms]) => (
          <li key={what} class={ms === null ? (death.complete ? 'unknown' : 'open') : 'done'}>
            <span>{what}</span> <b>{ms === null ? (death.complete ? 'not measured' : '…') : formatMs(ms)}</b>
          </li>
        ))}
      </ol>
    </>
  );
}
