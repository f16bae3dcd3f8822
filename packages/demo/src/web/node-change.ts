/** The node that served the session last. It is written only on a change, so that page views do not write the session. */
export interface LastNode {
  readonly node: string;
  /** Milliseconds since the epoch. */
  readonly at: number;
}

/** How the session came to the node it is on, shown for a while. */
export interface NodeChange {
  readonly from: string;
  readonly to: string;
  readonly at: number;
  /** When `from` died, null when nothing is known of a death. */
  readonly diedAt: number | null;
}

/** How long pages show a move. */
export const moveShownMs = 60_000;

/** The move since the last response, or null. `diedAt` is the time of the previous node's death, if any. */
export function decideMove(
  seen: LastNode,
  earlier: NodeChange | null,
  node: string,
  now: number,
  diedAt: number | null,
): NodeChange | null {
  const died = diedAt !== null && diedAt > seen.at ? diedAt : null;
  if (seen.node === node) return died === null ? null : { from: node, to: node, at: now, diedAt: died };
  // When the session returns to the restarted node, keep reporting the death rather than the return.
  const backHome = earlier !== null && earlier.diedAt !== null && earlier.from === node && !isOver(earlier, now);
  if (died === null && backHome) return { from: node, to: node, at: now, diedAt: earlier.diedAt };
  return { from: seen.node, to: node, at: now, diedAt: died };
}

export const isOver = (moved: NodeChange, now: number): boolean => now - moved.at > moveShownMs;

/** `n2 died 3 s ago, you are on n4 now`. */
export function formatMove(moved: NodeChange, now: number): string {
  if (moved.diedAt === null) return `you moved from ${moved.from} to ${moved.to}`;
  const died = `${moved.from} died ${formatAgo(now - moved.diedAt)} ago`;
  return moved.from === moved.to
    ? `${died} and runs again, you are on ${moved.to} now`
    : `${died}, you are on ${moved.to} now`;
}

const formatAgo = (ms: number): string =>
  ms < 60_000 ? `${Math.max(0, Math.round(ms / 1000))} s` : `${Math.round(ms / 60_000)} min`;
