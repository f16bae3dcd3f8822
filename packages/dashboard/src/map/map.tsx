import type { FollowedSession, Snapshot } from '@limpet/supervisor';
import { useMemo, useRef } from 'preact/hooks';
import { nodesHoldSessions } from '../actions/preview.ts';
import { countOf, formatCount, namesOf } from '../style/format.ts';
import { useWidth } from '../style/theme.ts';
import type { NodeBadges } from './badges.ts';
import { type DotScale, type Geometry, layOut, scaleOf } from './geometry.ts';
import { Badges, ChosenLinks, CopyLinks, MoveLinks } from './links.tsx';
import { MoveAnimations } from './move-animations.tsx';
import { NodeDisc } from './node-disc.tsx';
import { isSilent, isSingle, labelOf, movesIn, stateOf, takenOverAt } from './node-state.ts';

interface MapProps {
  readonly snapshot: Snapshot;
  readonly badges: NodeBadges | null;
  readonly chosen: string | null;
  readonly choose: (node: string | null) => void;
  readonly followed: FollowedSession | null;
}

export function ClusterMap({ snapshot, badges, chosen, choose, followed }: MapProps) {
  const { status, pairs } = snapshot;
  const [box, width] = useWidth<HTMLDivElement>(720);
  const names = status.nodes.map(({ id }) => id).join(' ');
  const geometry = useMemo(() => layOut(names === '' ? [] : names.split(' '), width), [names, width]);
  const moves = movesIn(snapshot);
  const kept = useRef<DotScale | null>(null);
  const scale = scaleOf(
    Math.max(0, ...status.nodes.map(({ sessions: { primary, buddy } }) => primary + buddy)),
    kept.current,
    geometry.radius,
  );
  kept.current = scale;
  const { centre, height, radius, ring } = geometry;
  // The counts of a return replace those of its takeover.
  const lines = badges === null ? moves : moves.filter(({ isOver }) => !isOver);
  const isChosen = chosen !== null && status.ring.includes(chosen);

  return (
    <div class={ring === null ? 'map grid' : 'map'} ref={box} style={{ height: `${height}px` }}>
      <svg width={width} height={height} aria-hidden="true">
        {ring !== null && (
          <>
            <path class="road" d={`M${centre.x} 34V${ring.top}${ring.path}`} />
            <CopyLinks pairs={pairs} geometry={geometry} />
            {isChosen ? (
              <ChosenLinks node={chosen} pairs={pairs} geometry={geometry} />
            ) : (
              <MoveLinks moves={lines} geometry={geometry} />
            )}
          </>
        )}
        {status.nodes.map((node) => {
          const place = geometry.places.get(node.id);
          const guests = Math.min(takenOverAt(node.id, moves), node.sessions.primary);
          return (
            <g key={node.id} transform={`translate(${place?.x} ${place?.y})`}>
              <NodeDisc
                state={stateOf(node, status)}
                radius={radius}
                scale={scale}
                own={node.sessions.primary - guests}
                guests={guests}
                copies={node.sessions.buddy}
              />
            </g>
          );
        })}
        {badges !== null && <Badges badges={badges} geometry={geometry} />}
        {ring !== null && <MoveAnimations moves={moves} geometry={geometry} />}
      </svg>
      <Balancers snapshot={snapshot} />
      {ring !== null && <NodeCount nodes={countServing(status)} left={centre.x} top={centre.y} />}
      {status.nodes.map((node) => {
        const place = geometry.places.get(node.id);
        const state = stateOf(node, status);
        const showsCount = state === 'serving' && nodesHoldSessions(status);
        // The workers count anew only when the move of a deploy has ended.
        const count = status.settled || status.versions.length < 2 ? formatCount(node.sessions.primary) : '…';
        const what = showsCount ? count : labelOf(node, status);
        return (
          <button
            key={node.id}
            type="button"
            class="node"
            aria-pressed={node.id === chosen}
            data-state={state}
            style={{ left: `${place?.x}px`, top: `${place?.y}px`, '--r': `${radius}px` }}
            onClick={() => choose(node.id === chosen ? null : node.id)}
          >
            <span class="caption">
              <b>{node.id}</b> <span class={state}>{what}</span>
            </span>
            {node.version !== (status.versions[0]?.name ?? node.version) && <span class="tag">{node.version}</span>}
            {showsCount && (
              <span class="unseen">
                {' '}
                sessions served{!isSingle(status) && `, buddy of ${formatCount(node.sessions.buddy)}`}
              </span>
            )}
          </button>
        );
      })}
      {followed !== null && <FollowedMarks followed={followed} geometry={geometry} />}
    </div>
  );
}

/** Several balancers are summed up, because their labels would not fit a phone. */
function Balancers({ snapshot: { status, total } }: { snapshot: Snapshot }) {
  const { balancers } = status;
  const down = balancers.filter(({ health }) => health !== 'alive').map(({ id }) => id);
  return (
    <ul class="balancers" aria-label="Balancers">
      <li>
        <b>{countOf(balancers.length, 'balancer')}</b> {countOf(total.requestsPerSecond, 'request')}/s
      </li>
      {down.length > 0 && !status.stopping && <li class="dead">{namesOf(down, 'balancer')} starting</li>}
    </ul>
  );
}

const countServing = ({ stopping, ring, nodes }: Snapshot['status']): number =>
  stopping ? 0 : nodes.filter((node) => ring.includes(node.id) && !isSilent(node)).length;

/** The `key` creates a new element for each number, which restarts the CSS animation. */
function NodeCount({ nodes, left, top }: { nodes: number; left: number; top: number }) {
  return (
    <p class="node-count" style={{ left: `${left}px`, top: `${top}px` }}>
      <b key={nodes}>{nodes}</b> in service
    </p>
  );
}

/** Marks the primary and the buddies of the followed session. */
function FollowedMarks({ followed, geometry }: { followed: FollowedSession; geometry: Geometry }) {
  const holders = [followed.primary, ...followed.buddies].filter((node) => node !== null);
  return (
    <>
      {holders.map((node, index) => {
        const place = geometry.places.get(node);
        const isPrimary = node === followed.primary;
        const style = { transform: `translate(${place?.x}px, ${(place?.y ?? 0) - geometry.radius}px)` };
        return (
          <span key={index} class={`flag ${isPrimary ? 'primary' : 'buddy'}`} style={style}>
            {isPrimary ? followed.hash : 'its buddy'}
          </span>
        );
      })}
    </>
  );
}
