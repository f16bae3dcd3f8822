import type { NodeId } from '../base/ids.ts';

/** How long a drain waits for a node that died to be back in the ring, in milliseconds. */
export const rejoinWaitMs = 10_000;

/** The ring changes one step at a time. */
export type RingChange =
  | { readonly kind: 'join'; readonly node: NodeId }
  | { readonly kind: 'drain'; readonly node: NodeId }
  | { readonly kind: 'rules' }
  | { readonly kind: 'wait' };

export interface RingChangeInput {
  /** Ready and outside the ring, in order of arrival. `returning`: it has been a member before. */
  readonly joiners: readonly { readonly node: NodeId; readonly returning: boolean }[];
  /** The ring member that should leave next, and since when. */
  readonly leaver: { readonly node: NodeId; readonly sinceMs: number } | null;
  /** Since when new placement rules are pending; null if none are. */
  readonly rulesSinceMs: number | null;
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
 * Decides the next change of the ring. A node that returns after a crash goes first, because the others carry its load until then.
 * Otherwise joins and drains alternate, and after `rejoinWaitMs` a drain gets its turn even if a node is in a crash loop. Drains and
 * placement changes go in order of request, so that neither starves the other.
 */
export function decideRingChange(input: RingChangeInput): RingChange {
  const { joiners, settled, missing, last, nowMs } = input;
  const returning = joiners.find((joiner) => joiner.returning);
  const joiner = returning ?? joiners[0];
  const join: RingChange = joiner === undefined ? { kind: 'wait' } : { kind: 'join', node: joiner.node };
  const desired = pendingChangeOf(input);
  if (desired === null) return join;
  const isOverdue = nowMs - desired.sinceMs >= rejoinWaitMs;
  // Only a drain takes a node away. A rollback must not wait for the very nodes whose crashes have caused it, nor a page load for a restart.
  const awaitsRestart = missing && desired.move.kind === 'drain';
  if (!isOverdue && (returning !== undefined || awaitsRestart)) return join;
  if (joiner !== undefined && (last === 'drain' || last === 'rules')) return join;
  if (settled) return desired.move;
  // It is the drain's turn: a join now would put off the settled view that it needs. But a view that does not settle must not keep a
  // ready node out for longer than `rejoinWaitMs`.
  return isOverdue ? join : { kind: 'wait' };
}

/** The pending drain or placement change, whichever is older. */
function pendingChangeOf({ leaver, rulesSinceMs, leaving }: RingChangeInput): PendingRingChange | null {
  const drain: PendingRingChange | null =
    leaver === null || leaving ? null : { move: { kind: 'drain', node: leaver.node }, sinceMs: leaver.sinceMs };
  if (rulesSinceMs === null || (drain !== null && drain.sinceMs < rulesSinceMs)) return drain;
  return { move: { kind: 'rules' }, sinceMs: rulesSinceMs };
}

interface PendingRingChange {
  readonly move: RingChange;
  readonly sinceMs: number;
}
