import { encode } from '@limpet/session';
import { expect, test } from 'vitest';
import { maySignOut } from './sign-out.ts';

const encoded = (values: object) => new Map(Object.entries(values).map(([name, value]) => [name, encode(name, value)]));
const commitOf = (set: object, remove: readonly string[] = []) => ({
  destroy: false,
  change: { set: encoded(set), remove },
});
const before = encoded({ user: { id: 7 }, count: 200, flash: {} });

test.each([[{}], [[]], [null], [undefined], [false], [''], [0]])('takes a change to %j for a sign-out', (user) => {
  expect(maySignOut(commitOf({ user, $cookie: { expires: 5 } }), before, null)).toBe(true);
});

test.each([
  ['a deletion', commitOf({}, ['user']), null, true],
  ['an end', { ...commitOf({ count: 1 }), destroy: true }, null, true],
  ['an empty session in place of another', commitOf({ $cookie: { expires: 5 } }), before, true],
  ['an empty session in place of an empty one', commitOf({}), encoded({ passport: {} }), false],
  ['a sign-in', commitOf({ user: 'a' }), before, false],
  ['a shorter value', commitOf({ count: 1 }), null, false],
  ['a date', commitOf({ user: new Date(0) }), null, false],
  ['a deletion beside a new value', commitOf({ count: 201 }, ['user']), null, false],
  ['a new empty attribute', commitOf({ cart: [] }), null, false],
  ['a change from one empty value to another', commitOf({ flash: null }), null, false],
  ['a later expiry', commitOf({ $cookie: { expires: 5 } }), null, false],
])('judges %s', (_, commit, replaced, isSignOut) => {
  expect(maySignOut(commit, before, replaced)).toBe(isSignOut);
});
