import type { NodeId, SessionId } from '../base/ids.ts';
import { groupsOf, isOpenIn, placementRingOf, rankIn, shiftedArm } from './placement-ring.ts';
import type { SessionFamily } from './placement-rules.ts';
import type { HomeTest, Rank } from './rank.ts';
import { shiftBucketIn } from './session-id.ts';
import type { View } from './view.ts';

/** The nodes responsible for a session in a view. */
export interface Assignment {
  /** Rank 1 in the ring: the only member that commits. Null when the ring is empty. */
  readonly primary: NodeId | null;
  /** The next `copies - 1` members by rank: the first takes over when the primary dies. */
  readonly buddies: readonly NodeId[];
}

/** Every process with the same view and key computes the same result. */
export function assign(rank: Rank, view: View, id: SessionId): Assignment {
  const [primary = null, ...buddies] = rankIn(placementRingOf(view), rank, id, view.copies);
  return { primary, buddies };
}

/** Computes only the primary, which a balancer needs for every request. */
export const homeOf = (rank: Rank, view: View, id: SessionId): NodeId | null =>
  rankIn(placementRingOf(view), rank, id, 1)[0] ?? null;

/** The primary of all sessions of a user. Ranking reads only the prefix that their ids share. */
export const homeOfFamily = (rank: Rank, view: View, family: SessionFamily): NodeId | null =>
  homeOf(rank, view, family as string as SessionId);

export const acceptsNewSessions = (view: View, node: NodeId): boolean => isOpenIn(placementRingOf(view), node);

/** Returns a test for whether the node is the primary of a placement in its own arm; null if it takes no new sessions. */
export function homesAt(isBest: HomeTest, view: View, node: NodeId): ((placement: Uint8Array) => boolean) | null {
  const layout = placementRingOf(view);
  if (!isOpenIn(layout, node)) return null;
  const arm = layout.arms.get(node) ?? 0;
  const { shift, weights } = layout.homing;
  const testIn = (one: number) => isBest(node, groupsOf(layout, one)[0] ?? [], weights);
  const staying = testIn(arm);
  const shifted = shift?.from === arm ? testIn(shift.to) : staying;
  return (placement) =>
    shiftedArm(layout, arm, () => shiftBucketIn(placement)) === arm ? staying(placement) : shifted(placement);
}
