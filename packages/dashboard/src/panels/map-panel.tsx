import type { FollowedSession, Happening, Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { NodeButtons } from '../actions/node-buttons.tsx';
import type { ActionHandler } from '../actions/preview.ts';
import { describeOwnSessions, describeStore, losesSessions, nodesHoldSessions } from '../actions/preview.ts';
import { badgesOf, type NodeBadges } from '../map/badges.ts';
import { hasLines } from '../map/geometry.ts';
import { ClusterMap } from '../map/map.tsx';
import { isSingle, labelOf, movesIn } from '../map/node-state.ts';
import { countOf, formatCount, formatTime } from '../style/format.ts';

interface MapPanelProps {
  readonly snapshot: Snapshot;
  readonly happenings: readonly Happening[];
  readonly followed: FollowedSession | null;
  readonly leave: () => void;
  readonly operate: ActionHandler;
}

export function MapPanel({ snapshot, happenings, followed, leave, operate }: MapPanelProps) {
  const [chosen, choose] = useState<string | null>(null);
  const node = snapshot.status.nodes.find(({ id }) => id === chosen);
  const hasSessions = nodesHoldSessions(snapshot.status);
  const badges = badgesOf(snapshot, happenings, snapshot.status.ring.find((id) => id === chosen) ?? null);
  return (
    <section class="card map-panel" aria-label="Nodes and sessions">
      <ClusterMap snapshot={snapshot} badges={badges} chosen={node?.id ?? null} choose={choose} followed={followed} />
      {node === undefined ? (
        hasSessions ? (
          <Legend snapshot={snapshot} badges={badges} followed={followed} leave={leave} />
        ) : (
          <p class="legend">
            {describeOwnSessions(snapshot.status) ?? describeStore(snapshot.status)}
            {snapshot.status.nodes.some(({ sessions }) => sessions.primary > 0) &&
              ' The dots are the sessions that a node has in its cache.'}
          </p>
        )
      ) : (
        <div class="chosen-node">
          <p>
            <b>{node.id}</b> {labelOf(node, snapshot.status)}
            {hasSessions && `, serves ${countOf(node.sessions.primary, 'session')}`}
            {hasSessions && !isSingle(snapshot.status) && `, buddy of ${formatCount(node.sessions.buddy)}`}.
            {snapshot.pairs.some(({ primary }) => primary === chosen) &&
              ' The labels show about how many each node would take over.'}
          </p>
          <NodeButtons node={node} status={snapshot.status} operate={operate} />
        </div>
      )}
    </section>
  );
}

interface LegendProps extends Pick<MapPanelProps, 'snapshot' | 'followed' | 'leave'> {
  readonly badges: NodeBadges | null;
}

/** Explains only what the map shows. */
function Legend({ snapshot, badges, followed, leave }: LegendProps) {
  const { status, pairs } = snapshot;
  const hasBands = hasLines(status.nodes.length) && pairs.length > 0;
  const elsewhere = describeOwnSessions(status);
  return (
    <ul class="legend">
      {elsewhere !== null && <li>{elsewhere}, and are not shown.</li>}
      <li>
        <i class="own" /> sessions it serves
      </li>
      {!losesSessions(status) && !isSingle(status) && (
        <li>
          <i class="copy" /> sessions it would take over as buddy
        </li>
      )}
      {movesIn(snapshot).some(({ isOver }) => !isOver) && (
        <li>
          <i class="guest" /> taken over from a dead node
        </li>
      )}
      {badges?.kind === 'moved' && (
        <li>
          <b class="badge taken">+</b> how many it has taken over
        </li>
      )}
      {badges?.kind === 'gained' && (
        <li>
          <b class="badge more">+</b> <b class="badge">−</b> sessions gained or given up since{' '}
          {formatTime(badges.since)}
        </li>
      )}
      {hasBands && (
        <li>
          <i class="band" /> buddies: the wider the band, the more sessions they share
        </li>
      )}
      {followed !== null && (
        <li class="followed">
          <button type="button" class="quiet" onClick={leave}>
            Stop following {followed.hash}
          </button>
        </li>
      )}
    </ul>
  );
}
