import type { NodeId, SessionId } from '../base/ids.ts';
import type { Weights } from './rank.ts';

/**
 * What decides where sessions live beside the hash of their placement (P22, P23). Part of a view, so that it is changed as
 * the ring is: state first, then the route.
 */
export interface PlacementRules {
  /** The arm whose members take sessions of an arm that has none, and new ones that nobody has sent elsewhere. */
  readonly main: number;
  /** Sessions on their way from one arm to another; null: each arm has its own. */
  readonly shift: VersionShift | null;
  /** Each above 0. */
  readonly weights: Weights;
  /** Oldest first. */
  readonly exceptions: readonly PlacementOverride[];
}

/** Sessions of the arm `from` live in the arm `to` when their lot is below `below`: none at 0, all at `shiftBuckets`. */
export interface VersionShift {
  readonly from: number;
  readonly to: number;
  readonly below: number;
}

/** How finely sessions are shifted: each has a lot from 0 to this, less one. */
export const shiftBuckets = 65_536;

/** One user's sessions that live where somebody has put them (P22). */
export interface PlacementOverride {
  readonly family: SessionFamily;
  readonly arm: number;
  /** The member of that arm they live on while it is in the ring; null: whichever ranks first. */
  readonly node: NodeId | null;
  /** Milliseconds since the epoch. */
  readonly since: number;
}

/** Each is in every view. */
export const overridesMax = 10_000;

/** What the ids of one user have in common, over every log-in: arm and placement, as the first 8 characters spell them. */
export type SessionFamily = string & { readonly brand: 'Family' };

const familyCharacters = 8;

/** Regenerated and renewed ids are of the same family (P15): whoever was put somewhere stays there when signing in. */
export const familyOf = (id: SessionId): SessionFamily => id.slice(0, familyCharacters) as SessionFamily;

export const defaultPlacementRules: PlacementRules = { main: 0, shift: null, weights: {}, exceptions: [] };

export const isSamePlacementRules = (a: PlacementRules, b: PlacementRules): boolean =>
  a === b || JSON.stringify(a) === JSON.stringify(b);

/** The families that live by another exception, or by none any more; null when something else differs. */
export function changedFamilies(a: PlacementRules, b: PlacementRules): ReadonlySet<SessionFamily> | null {
  if (a === b) return new Set();
  if (!isSamePlacementRules({ ...a, exceptions: [] }, { ...b, exceptions: [] })) return null;
  const spell = ({ arm, node }: PlacementOverride): string => `${arm} ${node}`;
  const before = new Map(a.exceptions.map((exception) => [exception.family, spell(exception)]));
  const changed = new Set<SessionFamily>();
  for (const exception of b.exceptions) {
    if (before.get(exception.family) !== spell(exception)) changed.add(exception.family);
    before.delete(exception.family);
  }
  for (const family of before.keys()) changed.add(family);
  return changed;
}
