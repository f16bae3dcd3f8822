import type { Commit, Encoded } from '@limpet/core';
import { decode, isAppData } from '@limpet/session';

/** An empty array has the longest encoding of the empty values. A date, which has no keys either, is longer. */
const emptyBytesMax = 7;

function hasValue(encoded: Encoded | undefined): boolean {
  if (encoded === undefined) return false;
  if (encoded.length > emptyBytesMax) return true;
  const value = decode(encoded);
  return typeof value === 'object' && value !== null ? Object.keys(value).length > 0 : Boolean(value);
}

type Attributes = ReadonlyMap<string, Encoded>;

/** Whether these attributes hold nothing of the app. */
export const isEmptySession = (attributes: Attributes): boolean => ![...attributes.keys()].some(isAppData);

/**
 * Whether a commit may be part of a sign-out: it ends its session, or takes values away and stores none. Passport, for instance, empties its
 * attribute, ends the session, and begins an empty one. `replaced`: the attributes of a session that the commit ends as it begins this one.
 * Each such commit takes something away, so a client cannot repeat it.
 */
export function maySignOut(
  { destroy, change }: Pick<Commit, 'destroy' | 'change'>,
  before: Attributes,
  replaced: Attributes | null,
): boolean {
  if (destroy) return true;
  const names = [...change.set.keys(), ...change.remove].filter(isAppData);
  if (names.some((name) => hasValue(change.set.get(name)))) return false;
  if (replaced !== null) return [...replaced].some(([name, value]) => isAppData(name) && hasValue(value));
  return names.some((name) => hasValue(before.get(name)));
}
