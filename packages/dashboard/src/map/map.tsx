import type { FollowedSession, Snapshot } from '@limpet/supervisor';
import { useMemo, useRef } from 'preact/hooks';
import { formatCount } from '../style/format.ts';
import { useWidth } from '../style/hooks.ts';
import { type DotScale, scaleOf } from './dots.ts';
import { type Geometry, layOut } from './geometry.ts';
import { ChosenLinks, CopyLinks, MoveLinks } from './links.tsx';
import { MoveAnimations } from './move-animations.tsx';
import { NodeDisc } from './node-disc.tsx';
import { labelOf, movesIn, stateOf, takenOverAt } from './node-state.ts';

interface MapProps {
  readonly snapshot: Snapshot;
  readonly chosen: string | null;
  readonly choose: (node: string | null) => void;
  readonly followed: FollowedSession | null;
}

export function ClusterMap({ snapshot, chosen, choose, followed }: MapProps) {
  const { status, pairs } = snapshot;
  const [box, width] = useWidth<HTMLDivElement>(720);
  const names = status.nodes.map(({ id }) => id).join(' ');
  const geometry = useMemo(() => layOut(names === '' ? [] : names.split(' '), width), [names, width]);
  const moves = movesIn(snapshot);
  const kept = useRef<DotScale | null>(null);
  const scale = scaleOf(
    Math.max(0, ...status.nodes.map(({ sessions: { primary, buddy } }) => primary + buddy)),
    kept.current,
  );
  kept.current = scale;
  const { centre, height, radius } = geometry;
  const isChosen = chosen !== null && status.ring.includes(chosen);

  return (
    <div class="map" ref={box} style={{ height: `${height}px` }}>
      <svg width={width} height={height} aria-hidden="true">
        <path class="road" d={`M${centre.x} 34V${geometry.roadTop}`} />
        <path class="road" d={geometry.road} />
        <CopyLinks pairs={pairs} geometry={geometry} />
        {isChosen ? (
          <ChosenLinks node={chosen} pairs={pairs} geometry={geometry} />
        ) : (
          <MoveLinks moves={moves} geometry={geometry} />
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
        <MoveAnimations moves={moves} geometry={geometry} />
      </svg>
      <Balancers snapshot={snapshot} />
      <ViewNumber view={status.view} left={centre.x} top={centre.y} />
      {status.nodes.map((node) => {
        const place = geometry.places.get(node.id);
        const state = stateOf(node, status);
        const what = state === 'serving' ? formatCount(node.sessions.primary) : labelOf[state];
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
            {state === 'serving' && (
              <span class="unseen"> sessions served, buddy of {formatCount(node.sessions.buddy)}</span>
            )}
          </button>
        );
      })}
      {followed !== null && <FollowedMarks followed={followed} geometry={geometry} />}
    </div>
  );
}

function Balancers({ snapshot }: { snapshot: Snapshot }) {
  return (
    <ul class="balancers" aria-label="Balancers">
      {snapshot.status.balancers.map(({ id, health }) => (
        <li key={id} class={health}>
          <b>{id}</b>{' '}
          {health === 'alive' ? `${formatCount(snapshot.balancers[id]?.requestsPerSecond ?? 0)} requests/s` : health}
        </li>
      ))}
    </ul>
  );
}

/** The `key` creates a new element for each view, which restarts the CSS animation. */
function ViewNumber({ view, left, top }: { view: Snapshot['status']['view']; left: number; top: number }) {
  const number = view === null ? '–' : `${view.term}.${view.number}`;
  return (
    <p class="view-number" style={{ left: `${left}px`, top: `${top}px` }}>
      view <b key={number}>{number}</b>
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
