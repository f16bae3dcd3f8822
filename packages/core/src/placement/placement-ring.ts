import type { NodeId, SessionId } from '../base/ids.ts';
import { type FirstRankTest, prepareMembers, type Rank } from './rank.ts';
import { shiftBucketIn, shiftBucketOf, versionSlotOf } from './session-id.ts';
import {
  effectiveRulesOf,
  familyOf,
  type PlacementRules,
  type SessionFamily,
  type SessionPin,
  shiftBuckets,
  type View,
  versionSlotOfMember,
} from './view.ts';

/* Which nodes of a view have a session: the hash of rank.ts, within the session's version of the app, unless the user is pinned. */

/** The node that serves a session, which a balancer asks for every request. Null when the ring is empty. */
export const primaryOf = (rank: Rank, view: View, id: SessionId): NodeId | null =>
  rankIn(placementRingOf(view), rank, id, 1)[0] ?? null;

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

/** The primary of all sessions of a user. Ranking reads only the prefix that their ids share. */
export const primaryOfFamily = (rank: Rank, view: View, family: SessionFamily): NodeId | null =>
  primaryOf(rank, view, family as string as SessionId);

/** The best `top` members for a session, its primary first. */
export function rankIn(placementRing: PlacementRing, rank: Rank, id: SessionId, top: number): readonly NodeId[] {
  const { ring, rules, versionSlots, pins, isPlain } = placementRing;
  if (isPlain) return rank(id, ring, rules.weights, top);
  const pin = pins.get(familyOf(id));
  const versionSlot = servingVersionSlot(placementRing, id);
  const place = pin?.node ?? null;
  // A pin ignores its node if that has restarted with another version of the app.
  const found: NodeId[] = place !== null && versionSlots.get(place) === versionSlot ? [place] : [];
  for (const group of groupsOf(placementRing, versionSlot)) {
    if (found.length >= top) break;
    for (const node of rank(id, group, rules.weights, top)) {
      if (found.length < top && !found.includes(node)) found.push(node);
    }
  }
  return found;
}

/** The ring and placement rules of a view, indexed for ranking. */
export interface PlacementRing {
  readonly ring: readonly NodeId[];
  readonly rules: PlacementRules;
  /** The version slot of each member of the ring. */
  readonly versionSlots: ReadonlyMap<NodeId, number>;
  readonly pins: ReadonlyMap<SessionFamily, SessionPin>;
  /** Caches the result of `groupsOf` by version slot. */
  readonly groups: Map<number, readonly (readonly NodeId[])[]>;
  /** There is one version slot and no pin, so the hash alone decides. */
  readonly isPlain: boolean;
}

/** Computed once for each view: a view is frozen. */
const placementRings = new WeakMap<View, PlacementRing>();

export const placementRingOf = (view: View): PlacementRing => placementRings.get(view) ?? preparePlacement(view);

/**
 * Computes what ranking needs of a view. A process calls it when the view arrives. If the first request did that work, V8 would discard the
 * compiled code of the request's path, which has never seen it.
 */
export function preparePlacement(view: View): PlacementRing {
  const rules = effectiveRulesOf(view);
  // Ranking caches its work for each array, and does not have to check a frozen one for changes.
  const ring = Object.freeze([...view.ring]);
  const versionSlots = new Map(ring.map((node) => [node, versionSlotOfMember(view.members[node])]));
  const isPlain = new Set(versionSlots.values()).size <= 1 && rules.exceptions.length === 0;
  const pins = new Map(rules.exceptions.map((pin) => [pin.family, pin]));
  const placementRing = { ring, rules, versionSlots, pins, groups: new Map(), isPlain };
  placementRings.set(view, placementRing);
  prepareMembers(ring, rules.weights);
  return placementRing;
}

/** Splits the ring in order of preference: the members of this version slot, those of the main version slot, all others. */
export function groupsOf(placementRing: PlacementRing, versionSlot: number): readonly (readonly NodeId[])[] {
  const known = placementRing.groups.get(versionSlot);
  if (known !== undefined) return known;
  const { ring, versionSlots, rules } = placementRing;
  const isOf = (wanted: number) => (node: NodeId) => versionSlots.get(node) === wanted;
  const rest = (node: NodeId) => !isOf(versionSlot)(node) && !isOf(rules.main)(node);
  const own = ring.filter(isOf(versionSlot));
  const main = versionSlot === rules.main ? [] : ring.filter(isOf(rules.main));
  const groups = [own, main, ring.filter(rest)].filter(({ length }) => length > 0).map((group) => Object.freeze(group));
  placementRing.groups.set(versionSlot, groups);
  return groups;
}

/** The version slot that serves sessions of `versionSlot` after the shift. `lot` returns their shift bucket. */
export const shiftedVersionSlot = (
  { rules: { shift } }: PlacementRing,
  versionSlot: number,
  lot: () => number,
): number => (shift !== null && shift.from === versionSlot && lot() < shift.below ? shift.to : versionSlot);

/** The version slot whose members serve the session, if it has any. */
export function servingVersionSlot(placementRing: PlacementRing, id: SessionId): number {
  const pinned = placementRing.pins.get(familyOf(id))?.arm;
  const own = versionSlotOf(id);
  return (
    pinned ?? shiftedVersionSlot(placementRing, placementRing.rules.successors?.[own] ?? own, () => shiftBucketOf(id))
  );
}

/** A version slot with more shifted buckets takes no new sessions: drawing a placement in an unshifted bucket would take too long. */
const openBelow = (shiftBuckets / 16) * 15;

/** Whether the node can be the primary of new sessions of its own version slot. False if nearly all of them are shifted to another version slot. */
export function isOpenIn(placementRing: PlacementRing, node: NodeId): boolean {
  const { shift } = placementRing.rules;
  const versionSlot = placementRing.versionSlots.get(node);
  if (versionSlot === undefined || placementRing.rules.successors?.[versionSlot] !== undefined) return false;
  if (shift === null || shift.from !== versionSlot || shift.below <= openBelow) return true;
  return groupsOf(placementRing, shift.to)[0]?.includes(node) === true;
}

export const acceptsNewSessions = (view: View, node: NodeId): boolean => isOpenIn(placementRingOf(view), node);

/** Returns a test for whether the node is the primary of a placement in its own version slot; null if it takes no new sessions. */
export function primaryTestFor(
  isBest: FirstRankTest,
  view: View,
  node: NodeId,
): ((placement: Uint8Array) => boolean) | null {
  const placementRing = placementRingOf(view);
  if (!isOpenIn(placementRing, node)) return null;
  const versionSlot = placementRing.versionSlots.get(node) ?? 0;
  const { shift, weights } = placementRing.rules;
  const testIn = (one: number) => isBest(node, groupsOf(placementRing, one)[0] ?? [], weights);
  const staying = testIn(versionSlot);
  const shifted = shift?.from === versionSlot ? testIn(shift.to) : staying;
  return (placement) =>
    shiftedVersionSlot(placementRing, versionSlot, () => shiftBucketIn(placement)) === versionSlot
      ? staying(placement)
      : shifted(placement);
}
