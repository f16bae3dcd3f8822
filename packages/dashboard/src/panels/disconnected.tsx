import type { Status } from '@limpet/supervisor';
import { useEffect, useState } from 'preact/hooks';
import { countOf, formatDuration, formatTime } from '../style/format.ts';
import { explainOutage } from './summary.ts';

/** Shown until the first snapshot arrives. */
export function NoCluster() {
  return (
    <section class="card nothing" role="status">
      <h2>Connecting to the cluster …</h2>
      <p>
        If the supervisor has stopped, run <code>limpet start</code>. This page reconnects automatically.
      </p>
    </section>
  );
}

/** Warns that the connection is lost and the page is stale. */
export function LostLink({ at, hasStopped }: { at: number; hasStopped: boolean }) {
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  const seconds = Math.max(0, Math.round((now - at) / 1_000));
  return (
    <p class="lost" role="alert">
      {hasStopped ? 'The cluster has stopped.' : 'No connection to the cluster.'} The page shows its state at{' '}
      {formatTime(at)}, {countOf(seconds, 'second')} ago.{' '}
      {hasStopped ? 'It reconnects when the cluster starts again.' : 'Reconnecting …'}
    </p>
  );
}

export function RefusedToken({ runDir }: { runDir: string }) {
  return (
    <p class="card warning refusal" role="alert">
      This tab's token is not that of this cluster, so you are signed out. Open the address that{' '}
      <code>limpet dashboard</code> prints, or sign in with the token in <code>{runDir}/admin-token</code>.
    </p>
  );
}

/** `sinceMs` is null if the record of the mode cannot be read. */
export function MaintenanceNotice({ sinceMs }: { sinceMs: number | null }) {
  return (
    <p class="card warning refusal" role="status">
      {sinceMs === null ? (
        <>
          <strong>Maintenance mode is on, and its record cannot be read.</strong> Everybody gets 503.{' '}
          <code>limpet maintenance on</code> makes a new link for you
        </>
      ) : (
        <>
          <strong>Maintenance mode has been on for {formatDuration(Math.max(0, Date.now() - sinceMs))}.</strong>{' '}
          Visitors get 503. <code>limpet maintenance on</code> shows your link
        </>
      )}
      , and <code>limpet maintenance off</code> opens the site.
    </p>
  );
}

export function NoNode({ status }: { status: Status }) {
  const outage = explainOutage(status);
  if (outage === null) return null;
  const why = status.nodes.find(({ reason }) => reason !== null)?.reason;
  return (
    <section class="card nothing" role="alert">
      <h2>No node serves</h2>
      <p>
        {outage}.{why && ` The last reason: ${why}`}
      </p>
    </section>
  );
}
