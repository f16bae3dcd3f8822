import type { Happening, Snapshot } from '@limpet/supervisor';
import { hasLines } from './geometry.ts';
import { movesIn, stateOf } from './node-state.ts';

/** The numbers on the nodes of the map. All of them have one meaning at a time, which the legend gives. */
export type NodeBadges = { readonly counts: ReadonlyMap<string, number> } & (
  | /** Sessions that have moved between running nodes, from the time `since` on. */
  { readonly kind: 'gained'; readonly since: number }
  /** Sessions that were taken over from dead nodes. */
  | { readonly kind: 'moved'; readonly isOver: boolean }
  /** Sessions that would be taken over from the chosen node. */
  | { readonly kind: 'chosen' }
);

/** Long enough to come from the terminal to the dashboard, and to read the numbers. */
export const gainsShownMs = 30_000;

function sumByNode(shares: readonly (readonly [node: string, sessions: number])[]): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  for (const [node, sessions] of shares) sums.set(node, (sums.get(node) ?? 0) + sessions);
  return new Map([...sums].filter(([, sum]) => sum !== 0));
}

/**
 * The moves of the latest operation since the last death. Nodes join or leave one at a time, so moves of one kind that follow each other
 * belong together, back to the scale or undrain that has begun them.
 */
function findLatestMoves(happenings: readonly Happening[], { at, status }: Snapshot): readonly Happening[] {
  const diedAt = status.lastDeaths.at(-1)?.at ?? 0;
  const moves: Happening[] = [];
  for (const event of happenings.toReversed()) {
    const isMove = event.gained !== undefined;
    if (!isMove && event.kind !== 'scale' && event.kind !== 'drain') continue;
    const next = moves[0] ?? { at, kind: event.kind };
    if (event.at < diedAt || next.at - event.at > gainsShownMs || event.kind !== next.kind) break;
    if (isMove) moves.unshift(event);
  }
  return moves;
}

/** Null: no node has a badge. Where the map has lines, a takeover is written on those. */
export function badgesOf(
  snapshot: Snapshot,
  happenings: readonly Happening[],
  chosen: string | null,
): NodeBadges | null {
  const { status, pairs } = snapshot;
  const isGrid = !hasLines(status.nodes.length);
  if (chosen !== null) {
    const shares = pairs.flatMap(({ primary, buddy, sessions }) =>
      primary === chosen ? [[buddy, sessions] as const] : [],
    );
    return isGrid ? { kind: 'chosen', counts: sumByNode(shares) } : null;
  }
  const latest = findLatestMoves(happenings, snapshot);
  if (latest[0] !== undefined) {
    const shown = status.nodes.filter((node) => !['dead', 'reviving'].includes(stateOf(node, status)));
    const shares = shown.flatMap(({ id }) => latest.map(({ gained }) => [id, gained?.[id] ?? 0] as const));
    return { kind: 'gained', since: latest[0].at, counts: sumByNode(shares) };
  }
  const moves = movesIn(snapshot);
  if (!isGrid || moves.length === 0) return null;
  const counts = sumByNode(moves.map(({ host, sessions }) => [host, sessions]));
  return { kind: 'moved', isOver: moves.every(({ isOver }) => isOver), counts };
}
