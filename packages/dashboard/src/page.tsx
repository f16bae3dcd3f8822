import type { Snapshot } from '@limpet/supervisor';
import { Fragment } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { ActionDialog } from './actions/action-dialog.tsx';
import type { ActionHandler, PendingAction } from './actions/preview.ts';
import { nodesHoldSessions } from './actions/preview.ts';
import { Charts } from './charts/charts.tsx';
import { apiPost, token, useRefusal, wasTokenRefused } from './live/api.ts';
import { useFollowed } from './live/follow-session.ts';
import type { LiveState } from './live/stream.ts';
import { AppMemory } from './panels/app-memory.tsx';
import { LostLink, MaintenanceNotice, NoCluster, NoNode, RefusedToken } from './panels/disconnected.tsx';
import { FailoverPanel } from './panels/failover.tsx';
import { HeadroomPanel } from './panels/headroom.tsx';
import { MapPanel } from './panels/map-panel.tsx';
import { Masthead } from './panels/masthead.tsx';
import { NodeTable } from './panels/node-table.tsx';
import { SessionsPanel } from './panels/sessions.tsx';
import { explainOutage } from './panels/summary.ts';
import { Timeline } from './panels/timeline.tsx';
import { UpstreamTable } from './panels/upstream-table.tsx';
import { AppVersions, PoolVersions } from './panels/versions.tsx';
import { type Theme, useTheme } from './style/theme.ts';

export function Page({ live }: { live: LiveState }) {
  const [theme, turnTheme] = useTheme();
  const [asked, setAsked] = useState<PendingAction | null>(null);
  const [refusal, setRefusal] = useRefusal();
  const { snapshot, link } = live;
  // The log dialog sends the token with each poll, and after a lost connection another cluster may have the port.
  const isDialogOpen = asked !== null && (asked.kind !== 'logs' || link === 'live');
  useEffect(() => {
    setRefusal(null);
    setAsked((now) => (now?.kind === 'logs' ? null : now));
  }, [link]);
  const sent = (action: PendingAction, why: string | null = null): void => {
    setRefusal(why);
    // Refusals and the map are at the top; pools and jobs show the effect in their own tables. A smooth scroll can end too low
    // if a card appears above meanwhile.
    if (why !== null || !('pool' in action || 'job' in action)) window.scrollTo(0, 0);
  };
  const operate: ActionHandler = (action) => {
    setRefusal(null);
    const known = token();
    // Resume needs no confirmation: it is harmless, and a paused node is killed after three seconds.
    if (action.kind === 'node' && action.action === 'resume' && known !== null) {
      void apiPost(`/api/nodes/${action.node}/resume`, {}, known).then((result) =>
        sent(action, result.ok ? null : result.why),
      );
    } else setAsked(action);
  };
  return (
    <>
      <Masthead live={live} theme={theme} turnTheme={turnTheme} signIn={() => operate({ kind: 'sign-in' })} />
      {link === 'lost' && snapshot !== null && (
        <LostLink at={snapshot.at} hasStopped={snapshot.status.stopping === true} />
      )}
      <main class={link === 'lost' ? 'old' : undefined}>
        {snapshot?.status.maintenance && <MaintenanceNotice sinceMs={snapshot.status.maintenance.sinceMs} />}
        {snapshot !== null && wasTokenRefused() && <RefusedToken runDir={snapshot.status.runDir} />}
        {refusal !== null && (
          <p class="card warning refusal" role="alert">
            {refusal}{' '}
            <button type="button" class="quiet" onClick={() => setRefusal(null)}>
              Dismiss
            </button>
          </p>
        )}
        {snapshot === null ? (
          <NoCluster />
        ) : (
          <Cluster live={live} snapshot={snapshot} theme={theme} operate={operate} />
        )}
        {isDialogOpen && snapshot !== null && (
          // Each action gets its own dialog, because the close event of one may arrive after the next has opened.
          <ActionDialog
            key={asked}
            asked={asked}
            snapshot={snapshot}
            runDir={snapshot.status.runDir}
            sent={(why) => sent(asked, why)}
            close={() => setAsked((now) => (now === asked ? null : now))}
          />
        )}
      </main>
    </>
  );
}

function Cluster({
  live,
  snapshot,
  theme,
  operate,
}: {
  live: LiveState;
  snapshot: Snapshot;
  theme: Theme;
  operate: ActionHandler;
}) {
  const [name, setName] = useState<string | null>(null);
  const { status } = snapshot;
  const followed = useFollowed(name, `${status.view?.term}.${status.view?.number}`, explainOutage(status) === null);
  const charts = <Charts points={live.points} current={snapshot.total} happenings={live.happenings} theme={theme} />;
  const timeline = <Timeline happenings={live.happenings} />;
  const pools = status.pools.map((pool) => (
    <Fragment key={pool.name}>
      <UpstreamTable pool={pool} snapshot={snapshot} operate={operate} />
      <PoolVersions pool={pool} operate={operate} />
    </Fragment>
  ));
  if (status.nodes.length === 0)
    return (
      <>
        {charts}
        {pools}
        {timeline}
      </>
    );
  return (
    <>
      <NoNode status={status} />
      <div class="first">
        <MapPanel
          snapshot={snapshot}
          happenings={live.happenings}
          followed={followed?.now ?? null}
          leave={() => setName(null)}
          operate={operate}
        />
        <div class="aside">
          <FailoverPanel status={status} kill={(node) => operate({ kind: 'node', action: 'kill', node })} />
          {timeline}
        </div>
      </div>
      <AppVersions status={status} operate={operate} />
      {charts}
      <NodeTable snapshot={snapshot} operate={operate} />
      <AppMemory lines={status.appMemory} />
      {pools}
      <div class="last">
        <HeadroomPanel headroom={snapshot.headroom} />
        {nodesHoldSessions(status) && <SessionsPanel followed={followed} followSession={setName} />}
      </div>
    </>
  );
}
