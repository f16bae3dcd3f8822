import type { NodeId, SessionId } from '../base/ids.ts';
import {
  defaultPlacementRules,
  familyOf,
  type PlacementOverride,
  type PlacementRules,
  type SessionFamily,
  shiftBuckets,
} from './placement-rules.ts';
import type { Rank } from './rank.ts';
import { armOf, shiftBucketOf } from './session-id.ts';
import type { View } from './view.ts';

/** The ring and placement rules of a view, indexed for ranking. */
export interface PlacementRing {
  readonly ring: readonly NodeId[];
  readonly homing: PlacementRules;
  /** The arm of each member of the ring. */
  readonly arms: ReadonlyMap<NodeId, number>;
  readonly exceptions: ReadonlyMap<SessionFamily, PlacementOverride>;
  /** Caches the result of `groupsOf` by arm. */
  readonly groups: Map<number, readonly (readonly NodeId[])[]>;
  /** There is one arm and no override, so the hash alone decides. */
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
  const { homing = defaultPlacementRules } = view;
  // Ranking caches its work for each array, and does not have to check a frozen one for changes.
  const ring = Object.freeze([...view.ring]);
  const arms = new Map(ring.map((node) => [node, view.members[node]?.arm ?? 0]));
  const isPlain = new Set(arms.values()).size <= 1 && homing.exceptions.length === 0;
  const exceptions = new Map(homing.exceptions.map((exception) => [exception.family, exception]));
  return { ring, homing, arms, exceptions, groups: new Map(), isPlain };
}

/** Splits the ring in order of preference: the members of this arm, those of the main arm, all others. */
export function groupsOf(layout: PlacementRing, arm: number): readonly (readonly NodeId[])[] {
  const known = layout.groups.get(arm);
  if (known !== undefined) return known;
  const { ring, arms, homing } = layout;
  const isOf = (wanted: number) => (node: NodeId) => arms.get(node) === wanted;
  const rest = (node: NodeId) => !isOf(arm)(node) && !isOf(homing.main)(node);
  const own = ring.filter(isOf(arm));
  const main = arm === homing.main ? [] : ring.filter(isOf(homing.main));
  const groups = [own, main, ring.filter(rest)].filter(({ length }) => length > 0).map((group) => Object.freeze(group));
  layout.groups.set(arm, groups);
  return groups;
}

/** The arm that serves sessions of `arm` after the shift. `lot` returns their shift bucket. */
export const shiftedArm = ({ homing: { shift } }: PlacementRing, arm: number, lot: () => number): number =>
  shift !== null && shift.from === arm && lot() < shift.below ? shift.to : arm;

/** The best `top` members for a session, its primary first. */
export function rankIn(layout: PlacementRing, rank: Rank, id: SessionId, top: number): readonly NodeId[] {
  const { ring, homing, arms, exceptions, isPlain } = layout;
  if (isPlain) return rank(id, ring, homing.weights, top);
  const exception = exceptions.get(familyOf(id));
  const arm = exception?.arm ?? shiftedArm(layout, armOf(id), () => shiftBucketOf(id));
  const place = exception?.node ?? null;
  // An override ignores its node if that has restarted with another version of the app.
  const found: NodeId[] = place !== null && arms.get(place) === arm ? [place] : [];
  for (const group of groupsOf(layout, arm)) {
    if (found.length >= top) break;
    for (const node of rank(id, group, homing.weights, top)) {
      if (found.length < top && !found.includes(node)) found.push(node);
    }
  }
  return found;
}

/** An arm with more shifted buckets takes no new sessions: drawing a placement in an unshifted bucket would take too long. */
const openBelow = (shiftBuckets / 16) * 15;

/** Whether the node can be the primary of new sessions of its own arm. False if nearly all of them are shifted to another arm. */
export function isOpenIn(layout: PlacementRing, node: NodeId): boolean {
  const { shift } = layout.homing;
  const arm = layout.arms.get(node);
  if (arm === undefined) return false;
  if (shift === null || shift.from !== arm || shift.below <= openBelow) return true;
  return groupsOf(layout, shift.to)[0]?.includes(node) === true;
}
