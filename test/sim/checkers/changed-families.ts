import { isSamePlacementRules, type PlacementOverride, type PlacementRules, type SessionFamily } from '@limpet/core';

/** The families whose override was added, changed or removed; null if other rules differ too. */
export function changedFamilies(a: PlacementRules, b: PlacementRules): ReadonlySet<SessionFamily> | null {
  if (a === b) return new Set();
  if (!isSamePlacementRules({ ...a, exceptions: [] }, { ...b, exceptions: [] })) return null;
  const spell = ({ arm: versionSlot, node }: PlacementOverride): string => `${versionSlot} ${node}`;
  const before = new Map(a.exceptions.map((exception) => [exception.family, spell(exception)]));
  const changed = new Set<SessionFamily>();
  for (const exception of b.exceptions) {
    if (before.get(exception.family) !== spell(exception)) changed.add(exception.family);
    before.delete(exception.family);
  }
  for (const family of before.keys()) changed.add(family);
  return changed;
}
