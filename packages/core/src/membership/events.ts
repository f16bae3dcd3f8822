import type { NodeId } from '../base/ids.ts';
import type { PlacementRules, View, ViewNumber } from '../placement/view.ts';
import type { Death } from '../protocol/messages.ts';

interface ReadyWorker {
  readonly node: NodeId;
  readonly incarnation: number;
  /** 0 when absent. */
  readonly versionSlot?: number;
}

/** What the supervisor saw, or what the operator wants. */
export type MembershipEvent =
  /**
   * The reattachment of `inherited` is complete, so the first view of the new term is due. `dead` must list all members of the inherited view that
   * have died: earlier `died` events do not remove them.
   */
  | { readonly kind: 'inherited'; readonly dead: readonly Death[] }
  /** The worker has read the session logs, and its app listens. */
  | ({ readonly kind: 'ready' } & ReadyWorker)
  /** The kernel has confirmed the death. */
  | { readonly kind: 'died'; readonly death: Death }
  /** A drained worker has exited as requested. It does not count as a death. */
  | { readonly kind: 'left'; readonly node: NodeId; readonly incarnation: number }
  /** The member has taken over every session that this view gives it. Repeated while true. */
  | {
      readonly kind: 'done';
      readonly node: NodeId;
      readonly incarnation: number;
      readonly view: ViewNumber;
    }
  /** The node will not be restarted. */
  | { readonly kind: 'givenUp'; readonly node: NodeId }
  /**
   * The operator wants the node out of the ring until `undrain`. Views do not contain the desired state, so after a reattachment the caller
   * sends one of the two events for every node. Until then, a drain in progress continues.
   */
  | { readonly kind: 'drain'; readonly node: NodeId }
  | { readonly kind: 'undrain'; readonly node: NodeId }
  /** The desired set of nodes, at least one. Other nodes in the ring are drained, the last first. */
  | { readonly kind: 'want'; readonly nodes: readonly NodeId[] }
  /** The desired placement rules. Weights and pins may name nodes that are not members. */
  | { readonly kind: 'rules'; readonly rules: PlacementRules }
  /**
   * These nodes run, but stay out of the ring. Those that are in it leave it in the view in which another node joins, so that the two never
   * serve together, and that view has `rules`. They are not drained, and can return in the same way.
   */
  | { readonly kind: 'standby'; readonly nodes: readonly NodeId[]; readonly rules: PlacementRules }
  /** A balancer has served this many requests since its last report. */
  | { readonly kind: 'traffic'; readonly requests: number }
  /** During a slow start: the utilization of a member's event loop in this view, from 0 to 1. */
  | { readonly kind: 'load'; readonly node: NodeId; readonly view: ViewNumber; readonly busy: number }
  | { readonly kind: 'tick' };

export type MembershipEffect =
  /** Write to disk, then send to every process. */
  | { readonly kind: 'publish'; readonly view: View; readonly deaths: readonly Death[] }
  /** Every member is done with this view, and no slow start is under way. `whole`: every wanted node is in the ring, on standby or given up. */
  | { readonly kind: 'settled'; readonly view: ViewNumber; readonly whole: boolean }
  /** The worker is out of the ring and no longer needed. Tell it to finish its requests and exit. */
  | { readonly kind: 'drained'; readonly node: NodeId; readonly incarnation: number }
  /** The drain is refused and forgotten, because no other node would be left to serve. */
  | { readonly kind: 'refused'; readonly node: NodeId; readonly why: 'last' };

export interface MembershipOptions {
  readonly term: number;
  /** See `View.copies`. */
  readonly copies: number;
  readonly keyId: number;
  /** The nodes that should be in the ring. */
  readonly wanted: readonly NodeId[];
  /**
   * The previous supervisor's newest view, or null. Its content carries over, and nothing is published before the `inherited` event. Its
   * nodes that are not `wanted` are drained.
   */
  readonly inherited: View | null;
}
