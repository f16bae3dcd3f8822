import type { FollowedSession, Snapshot } from '@limpet/supervisor';
import { useState } from 'preact/hooks';
import { type ActionHandler, NodeButtons } from '../actions/node-buttons.tsx';
import { ClusterMap } from '../map/map.tsx';
import { labelOf, stateOf } from '../map/node-state.ts';
import { countOf, listOf } from '../style/format.ts';

interface MapPanelProps {
  readonly snapshot: Snapshot;
  readonly followed: FollowedSession | null;
  readonly leave: () => void;
  readonly operate: ActionHandler;
}

export function MapPanel({ snapshot, followed, leave, operate }: MapPanelProps) {
  const [chosen, choose] = useState<string | null>(null);
  const node = snapshot.status.nodes.find(({ id }) => id === chosen);
  const successors = snapshot.pairs.filter(({ primary, sessions }) => primary === chosen && sessions > 0);
  return (
    <section class="card map-panel" aria-label="Nodes and sessions">
      <ClusterMap snapshot={snapshot} chosen={node?.id ?? null} choose={choose} followed={followed} />
      {node === undefined ? (
        <Legend followed={followed} leave={leave} />
      ) : (
        <div class="chosen-node">
          <p>
            <b>{node.id}</b> {labelOf[stateOf(node, snapshot.status)]}, {countOf(node.sessions.primary, 'session')}
            {successors.length > 0 && `, backed by ${listOf(successors.map(({ buddy }) => buddy))}`}
          </p>
          <NodeButtons node={node} operate={operate} />
        </div>
      )}
    </section>
  );
}

function Legend({ followed, leave }: Pick<MapPanelProps, 'followed' | 'leave'>) {
  return (
    <ul class="legend">
      <li>
        <i class="own" /> sessions served
      </li>
      <li>
        <i class="copy" /> sessions it is buddy of
      </li>
      <li>
        <i class="guest" /> taken over from a dead node
      </li>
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
