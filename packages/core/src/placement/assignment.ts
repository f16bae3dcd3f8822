import type { NodeId, SessionId } from '../base/ids.ts';
import type { FirstRankTest, Rank } from './rank.ts';
import { shiftBucketIn, shiftBucketOf, versionSlotOf } from './session-id.ts';
import {
  effectiveRulesOf,
  familyOf,
  type PlacementOverride,
  type PlacementRules,
  type SessionFamily,
  shiftBuckets,
  type View,
} from './view.ts';

/** The ring and placement rules of a view, indexed for ranking. */
export interface PlacementRing {
  readonly ring: readonly NodeId[];
  readonly rules: PlacementRules;
  /** The version slot of each member of the ring. */
  readonly versionSlots: ReadonlyMap<NodeId, number>;
  readonly exceptions: ReadonlyMap<SessionFamily, PlacementOverride>;
  /** Caches the result of `groupsOf` by version slot. */
  readonly groups: Map<number, readonly (readonly NodeId[])[]>;
  /** There is one version slot and no override, so the hash alone decides. */
  readonly isPlain: boolean;
}

/** Computed once for each view: a view is frozen. */
const layouts = new WeakMap<View, PlacementRing>();

export function placementRingOf(view: View): PlacementRing {
  const known = layouts.get(view);
  if (known !== undefined) return known;
  const made = layOut(view);
  layouts.set(view, made);
  return made;
}

function layOut(view: View): PlacementRing {
  const rules = effectiveRulesOf(view);
  // Ranking caches its work for each array, and does not have to check a frozen one for changes.
  const ring = Object.freeze([...view.ring]);
  const versionSlots = new Map(ring.map((node) => [node, view.members[node]?.arm ?? 0]));
  const isPlain = new Set(versionSlots.values()).size <= 1 && rules.exceptions.length === 0;
  const exceptions = new Map(rules.exceptions.map((exception) => [exception.family, exception]));
  return { ring, rules, versionSlots, exceptions, groups: new Map(), isPlain };
}

/** Splits the ring in order of preference: the members of this version slot, those of the main version slot, all others. */
export function groupsOf(layout: PlacementRing, versionSlot: number): readonly (readonly NodeId[])[] {
  const known = layout.groups.get(versionSlot);
  if (known !== undefined) return known;
  const { ring, versionSlots, rules } = layout;
  const isOf = (wanted: number) => (node: NodeId) => versionSlots.get(node) === wanted;
  const rest = (node: NodeId) => !isOf(versionSlot)(node) && !isOf(rules.main)(node);
  const own = ring.filter(isOf(versionSlot));
  const main = versionSlot === rules.main ? [] : ring.filter(isOf(rules.main));
  const groups = [own, main, ring.filter(rest)].filter(({ length }) => length > 0).map((group) => Object.freeze(group));
  layout.groups.set(versionSlot, groups);
  return groups;
}

/** The version slot that serves sessions of `versionSlot` after the shift. `lot` returns their shift bucket. */
export const shiftedVersionSlot = (
  { rules: { shift } }: PlacementRing,
  versionSlot: number,
  lot: () => number,
): number => (shift !== null && shift.from === versionSlot && lot() < shift.below ? shift.to : versionSlot);

/** The version slot whose members serve the session, if it has any. */
export function servingVersionSlot(layout: PlacementRing, id: SessionId): number {
  const pinned = layout.exceptions.get(familyOf(id))?.arm;
  const own = versionSlotOf(id);
  return pinned ?? shiftedVersionSlot(layout, layout.rules.successors?.[own] ?? own, () => shiftBucketOf(id));
}

/** The best `top` members for a session, its primary first. */
export function rankIn(layout: PlacementRing, rank: Rank, id: SessionId, top: number): readonly NodeId[] {
  const { ring, rules, versionSlots, exceptions, isPlain } = layout;
  if (isPlain) return rank(id, ring, rules.weights, top);
  const exception = exceptions.get(familyOf(id));
  const versionSlot = servingVersionSlot(layout, id);
  const place = exception?.node ?? null;
  // An override ignores its node if that has restarted with another version of the app.
  const found: NodeId[] = place !== null && versionSlots.get(place) === versionSlot ? [place] : [];
  for (const group of groupsOf(layout, versionSlot)) {
    if (found.length >= top) break;
    for (const node of rank(id, group, rules.weights, top)) {
      if (found.length < top && !found.includes(node)) found.push(node);
    }
  }
  return found;
}

/** A version slot with more shifted buckets takes no new sessions: drawing a placement in an unshifted bucket would take too long. */
const openBelow = (shiftBuckets / 16) * 15;

/** Whether the node can be the primary of new sessions of its own version slot. False if nearly all of them are shifted to another version slot. */
export function isOpenIn(layout: PlacementRing, node: NodeId): boolean {
  const { shift } = layout.rules;
  const versionSlot = layout.versionSlots.get(node);
  if (versionSlot === undefined || layout.rules.successors?.[versionSlot] !== undefined) return false;
  if (shift === null || shift.from !== versionSlot || shift.below <= openBelow) return true;
  return groupsOf(layout, shift.to)[0]?.includes(node) === true;
}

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
export const primaryOf = (rank: Rank, view: View, id: SessionId): NodeId | null =>
  rankIn(placementRingOf(view), rank, id, 1)[0] ?? null;

/** The primary of all sessions of a user. Ranking reads only the prefix that their ids share. */
export const primaryOfFamily = (rank: Rank, view: View, family: SessionFamily): NodeId | null =>
  primaryOf(rank, view, family as string as SessionId);

export const acceptsNewSessions = (view: View, node: NodeId): boolean => isOpenIn(placementRingOf(view), node);

/** Returns a test for whether the node is the primary of a placement in its own version slot; null if it takes no new sessions. */
export function primaryTestFor(
  isBest: FirstRankTest,
  view: View,
  node: NodeId,
): ((placement: Uint8Array) => boolean) | null {
  const layout = placementRingOf(view);
  if (!isOpenIn(layout, node)) return null;
  const versionSlot = layout.versionSlots.get(node) ?? 0;
  const { shift, weights } = layout.rules;
  const testIn = (one: number) => isBest(node, groupsOf(layout, one)[0] ?? [], weights);
  const staying = testIn(versionSlot);
  const shifted = shift?.from === versionSlot ? testIn(shift.to) : staying;
  return (placement) =>
    shiftedVersionSlot(layout, versionSlot, () => shiftBucketIn(placement)) === versionSlot
      ? staying(placement)
      : shifted(placement);
}
