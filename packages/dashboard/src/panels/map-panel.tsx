import type { FollowedSession, Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { NodeButtons } from '../actions/node-buttons.tsx';
import type { ActionHandler } from '../actions/preview.ts';
import { nodesHoldSessions } from '../actions/preview.ts';
import { ClusterMap } from '../map/map.tsx';
import { labelOf, stateOf } from '../map/node-state.ts';
import { countOf, formatCount } from '../style/format.ts';

interface MapPanelProps {
  readonly snapshot: Snapshot;
  readonly followed: FollowedSession | null;
  readonly leave: () => void;
  readonly operate: ActionHandler;
}

export function MapPanel({ snapshot, followed, leave, operate }: MapPanelProps) {
  const [chosen, choose] = useState<string | null>(null);
  const node = snapshot.status.nodes.find(({ id }) => id === chosen);
  const hasSessions = nodesHoldSessions(snapshot.status);
  return (
    <section class="card map-panel" aria-label="Nodes and sessions">
      <ClusterMap snapshot={snapshot} chosen={node?.id ?? null} choose={choose} followed={followed} />
      {node === undefined ? (
        hasSessions ? (
          <Legend followed={followed} leave={leave} hasBands={snapshot.pairs.length > 0} />
        ) : (
          <p class="legend">Sessions are stored outside the nodes.</p>
        )
      ) : (
        <div class="chosen-node">
          <p>
            <b>{node.id}</b> {labelOf[stateOf(node, snapshot.status)]}
            {hasSessions &&
              `, primary of ${countOf(node.sessions.primary, 'session')}, buddy of ${formatCount(node.sessions.buddy)}.`}
            {snapshot.pairs.some(({ primary }) => primary === chosen) &&
              ' The labels show about how many each node would take over.'}
          </p>
          <NodeButtons node={node} operate={operate} />
        </div>
      )}
    </section>
  );
}

function Legend({ followed, leave, hasBands }: Pick<MapPanelProps, 'followed' | 'leave'> & { hasBands: boolean }) {
  return (
    <ul class="legend">
      <li>
        <i class="own" /> sessions it serves
      </li>
      <li>
        <i class="copy" /> sessions it would take over as buddy
      </li>
      <li>
        <i class="guest" /> taken over from a dead node
      </li>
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
