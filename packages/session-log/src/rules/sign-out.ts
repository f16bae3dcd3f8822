import type { Commit, Encoded } from '@limpet/core';
import { decode, isHiddenAttribute } from '@limpet/session';

/** An empty array has the longest encoding of the empty values. A date, which has no keys either, is longer. */
const emptyBytesMax = 7;

function hasValue(encoded: Encoded | undefined): boolean {
  if (encoded === undefined) return false;
  if (encoded.length > emptyBytesMax) return true;
  const value = decode(encoded);
  return typeof value === 'object' && value !== null ? Object.keys(value).length > 0 : Boolean(value);
}

/**
 * Whether a commit may be part of a sign-out: it ends its session, or takes values away and stores none. Passport, for instance, empties its
 * attribute, ends the session, and begins an empty one. `replaces`: the commit begins a session in place of another.
 */
export function maySignOut(
  { destroy, change }: Pick<Commit, 'destroy' | 'change'>,
  before: ReadonlyMap<string, Encoded>,
  replaces: boolean,
): boolean {
  if (destroy) return true;
  const names = [...change.set.keys(), ...change.remove].filter((name) => !isHiddenAttribute(name));
  if (names.some((name) => hasValue(change.set.get(name)))) return false;
  return replaces || names.some((name) => hasValue(before.get(name)));
}
