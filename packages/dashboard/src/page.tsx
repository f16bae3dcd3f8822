import type { Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { ActionDialog, type PendingAction } from './actions/action-dialog.tsx';
import type { NodeAction } from './actions/preview.ts';
import { Charts } from './charts/charts.tsx';
import { apiPost } from './live/api.ts';
import { useFollowed } from './live/follow-session.ts';
import type { LiveState } from './live/stream.ts';
import { token } from './live/token.ts';
import { LostLink, NoCluster, NoNode } from './panels/disconnected.tsx';
import { FailoverPanel } from './panels/failover.tsx';
import { HeadroomPanel } from './panels/headroom.tsx';
import { MapPanel } from './panels/map-panel.tsx';
import { Masthead } from './panels/masthead.tsx';
import { NodeTable } from './panels/node-table.tsx';
import { SessionsPanel } from './panels/sessions.tsx';
import { Timeline } from './panels/timeline.tsx';
import { UpstreamTable } from './panels/upstream-table.tsx';
import { prefersReducedMotion } from './style/hooks.ts';
import { type Theme, useTheme } from './style/theme.ts';

/** The effect of an action, or its refusal, appears at the top of the page. */
const showMap = (): void => window.scrollTo({ top: 0, behavior: prefersReducedMotion() ? 'instant' : 'smooth' });

export function Page({ live }: { live: LiveState }) {
  const [theme, turnTheme] = useTheme();
  const { snapshot, link } = live;
  return (
    <>
      <Masthead snapshot={snapshot} link={link} theme={theme} turnTheme={turnTheme} />
      {link === 'lost' && snapshot !== null && <LostLink at={snapshot.at} />}
      <main class={link === 'lost' ? 'old' : undefined}>
        {snapshot === null && <NoCluster />}
        {snapshot !== null && snapshot.status.nodes.length > 0 && (
          <Cluster live={live} snapshot={snapshot} theme={theme} />
        )}
        {snapshot?.status.pools.map((pool) => (
          <UpstreamTable key={pool.name} pool={pool} />
        ))}
        {snapshot !== null && snapshot.status.nodes.length === 0 && <Timeline happenings={live.happenings} />}
      </main>
    </>
  );
}

function Cluster({ live, snapshot, theme }: { live: LiveState; snapshot: Snapshot; theme: Theme }) {
  const [asked, setAsked] = useState<PendingAction | null>(null);
  const [refusal, setRefusal] = useState<string | null>(null);
  const [name, setName] = useState<string | null>(null);
  const { status } = snapshot;
  const followed = useFollowed(name, `${status.view?.term}.${status.view?.number}`);
  const followSession = (wanted: string | null): void => {
    setName(wanted);
    if (wanted !== null) showMap();
  };
  const operate = (action: NodeAction, node: string): void => {
    setRefusal(null);
    const known = token();
    // Resume needs no confirmation: it is harmless, and a paused node is killed after three seconds.
    if (action === 'resume' && known !== null) {
      void apiPost(`/api/nodes/${node}/resume`, {}, known).then((answer) => sent(answer.ok ? null : answer.why));
    } else setAsked({ action, node });
  };
  const sent = (why: string | null = null): void => {
    setRefusal(why);
    showMap();
  };
  return (
    <>
      {refusal !== null && (
        <p class="card warning refusal" role="alert">
          {refusal}
        </p>
      )}
      {status.nodes.every(({ health }) => health === 'dead' || health === 'starting') && <NoNode status={status} />}
      <div class="first">
        <MapPanel
          snapshot={snapshot}
          followed={followed?.now ?? null}
          leave={() => followSession(null)}
          operate={operate}
        />
        <div class="aside">
          <FailoverPanel status={status} kill={(node) => operate('kill', node)} />
          <Timeline happenings={live.happenings} />
        </div>
      </div>
      <div class="charts">
        <Charts points={live.points} happenings={live.happenings} theme={theme} />
      </div>
      <NodeTable snapshot={snapshot} operate={operate} scale={() => setAsked({ action: 'scale' })} />
      <div class="last">
        <HeadroomPanel headroom={snapshot.headroom} />
        <SessionsPanel followed={followed} followSession={followSession} />
      </div>
      {asked !== null && (
        // Each action gets its own dialog, because the close event of one may arrive after the next has opened.
        <ActionDialog
          key={asked}
          asked={asked}
          snapshot={snapshot}
          sent={sent}
          close={() => setAsked((now) => (now === asked ? null : now))}
        />
      )}
    </>
  );
}
