import type { NodeId } from '../base/ids.ts';

/** How long a drain waits for a node that died to be back in the ring, in milliseconds. */
export const rejoinWaitMs = 10_000;

/** What the ring may do next: one thing at a time (P9, P11, P22). */
export type RingChange =
  | { readonly kind: 'join'; readonly node: NodeId }
  | { readonly kind: 'drain'; readonly node: NodeId }
  | { readonly kind: 'rehome' }
  | { readonly kind: 'wait' };

export interface RingChangeInput {
  /** Ready and outside the ring, in order of arrival. `returning`: it has been a member before. */
  readonly joiners: readonly { readonly node: NodeId; readonly returning: boolean }[];
  /** The ring member that should leave next, and since when. */
  readonly leaver: { readonly node: NodeId; readonly sinceMs: number } | null;
  /** Since when sessions should live elsewhere than they do; null: they need not. */
  readonly rehomeSinceMs: number | null;
  /** Every member is done with the view. */
  readonly settled: boolean;
  /** A member drained before has not ended yet. */
  readonly leaving: boolean;
  /** A node that has been a member is being started again. */
  readonly missing: boolean;
  readonly last: RingChange['kind'] | null;
  readonly nowMs: number;
}

/**
 * Decides the next change of the ring. A node that returns after a crash goes first: until then sessions are more
 * crowded than they need be. Otherwise joins and drains take turns, and after `rejoinWaitMs` a drain takes its turn even
 * though some node does nothing but die and return. Of a drain and sessions that should live elsewhere, what was asked for
 * first goes first: either may be asked for again and again.
 */
export function decideRingChange(input: RingChangeInput): RingChange {
  const { joiners, settled, missing, last, nowMs } = input;
  const returning = joiners.find((joiner) => joiner.returning);
  const joiner = returning ?? joiners[0];
  const join: RingChange = joiner === undefined ? { kind: 'wait' } : { kind: 'join', node: joiner.node };
  const desired = pendingChangeOf(input);
  if (desired === null) return join;
  const isOverdue = nowMs - desired.sinceMs >= rejoinWaitMs;
  if (!isOverdue && (returning !== undefined || missing)) return join;
  if (joiner !== undefined && (last === 'drain' || last === 'rehome')) return join;
  if (settled) return desired.move;
  // It is the drain's turn: a join now would put off the settled view that it needs.
  return isOverdue ? join : { kind: 'wait' };
}

/** What the operator wants of the members there are. */
function pendingChangeOf({ leaver, rehomeSinceMs, leaving }: RingChangeInput): PendingRingChange | null {
  const drain: PendingRingChange | null =
    leaver === null || leaving ? null : { move: { kind: 'drain', node: leaver.node }, sinceMs: leaver.sinceMs };
  if (rehomeSinceMs === null || (drain !== null && drain.sinceMs < rehomeSinceMs)) return drain;
  return { move: { kind: 'rehome' }, sinceMs: rehomeSinceMs };
}

interface PendingRingChange {
  readonly move: RingChange;
  readonly sinceMs: number;
}
