import type { DeathReport, Status } from '@limpet/supervisor';
import { countOf, formatMs, formatTime } from '../style/format.ts';

/** Shows the progress of the latest failover. */
export function FailoverPanel({ status, kill }: { status: Status; kill: (node: string) => void }) {
  const death = status.lastDeaths.at(-1);
  return (
    <section class="card story" aria-labelledby="story">
      {death === undefined ? <Quiet status={status} kill={kill} /> : <Told death={death} status={status} />}
    </section>
  );
}

function Quiet({ status, kill }: { status: Status; kill: (node: string) => void }) {
  const victim = status.ring.length > 1 ? status.ring[Math.min(1, status.ring.length - 1)] : undefined;
  return (
    <>
      <h2 id="story">No node has died</h2>
      <p>
        Every change of a session is in a log that outlives its node. Kill a node and watch: its sessions go on at their
        buddies.
      </p>
      {victim !== undefined && (
        <button type="button" class="main" onClick={() => kill(victim)}>
          Kill {victim} …
        </button>
      )}
    </>
  );
}

function Told({ death, status }: { death: DeathReport; status: Status }) {
  const { node, sessions, took, lost, how, at } = death;
  const hosts = Object.entries(took)
    .filter(([, count]) => count > 0)
    .sort(([a], [b]) => a.localeCompare(b, 'en', { numeric: true }));
  const steps: readonly (readonly [string, number | null])[] = [
    ['death seen', death.detectedMs],
    [`view ${death.view.term}.${death.view.number} without it`, (death.detectedMs ?? 0) + death.publishedMs],
    ['its users served again', death.servedAfterMs],
    [status.copies > 1 ? 'takeover complete' : 'settled', death.copiesAfterMs],
    [`${node} is back`, death.backAfterMs],
  ];
  return (
    <>
      <h2 id="story">
        {node} died
        {sessions !== null && sessions > 0 && lost === 0 ? `, its ${countOf(sessions, 'session')} went on` : ''}
      </h2>
      <p class="when">
        {formatTime(at)} · {how}
      </p>
      {hosts.length > 0 && (
        <p class="took">
          {hosts.map(([host, count]) => (
            <span key={host}>
              <b>{count}</b> at {host}
            </span>
          ))}
        </p>
      )}
      {lost !== null && lost > 0 && <p class="warning">{countOf(lost, 'session')} lost: there was no buddy.</p>}
      <ol class="steps" aria-live="polite">
        {steps.map(([what, ms]) => (
          <li key={what} class={ms === null ? (death.complete ? 'unknown' : 'open') : 'done'}>
            <span>{what}</span> <b>{ms === null ? (death.complete ? 'not known' : '…') : formatMs(ms)}</b>
          </li>
        ))}
      </ol>
    </>
  );
}
