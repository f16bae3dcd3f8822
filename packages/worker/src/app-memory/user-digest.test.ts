import { expect, test } from 'vitest';
import { digestUser, isOtherUser } from './user-digest.ts';

const isOther = (before: unknown, now: unknown): boolean =>
  isOtherUser(digestUser(1, before) ?? '', digestUser(1, now) ?? '');
const hash = (salt: string): string => `$2b$10$${salt.repeat(53)}`;

test.each([
  ['another name', { name: 'Ann' }, { name: 'Xia' }],
  ['a namesake', { name: 'Ann', email: 'ann@a.test' }, { name: 'Ann', email: 'ann@b.test' }],
  ['the same first name', { firstName: 'Ann', lastName: 'Lee' }, { firstName: 'Ann', lastName: 'Roe' }],
  ['the same plain password', { username: 'ann', password: 'secret' }, { username: 'xia', password: 'secret' }],
  ['the same day', { login: 'ann', createdAt: '2020-01-01' }, { login: 'xia', createdAt: '2020-01-01' }],
  ['a profile', { emails: [{ value: 'ann@a.test' }] }, { emails: [{ value: 'xia@a.test' }] }],
  ['a user that is a string', 'ann', 'xia'],
])('sees another person in %s', (_, before, now) => {
  expect(isOther(before, now)).toBe(true);
});

test.each([
  ['a new address', { username: 'ann', email: 'ann@a.test' }, { username: 'ann', email: 'ann@b.test' }],
  [
    'new names and the same hash',
    { email: 'a@a.test', password: hash('a') },
    { email: 'b@a.test', password: hash('a') },
  ],
  ['new names and the same time', { name: 'Ann', createdAt: new Date(5) }, { name: 'Anna', createdAt: new Date(5) }],
  ['a hash that is made at each start', { name: 'Ann', password: hash('a') }, { name: 'Ann', password: hash('b') }],
  ['a lookup with other fields and case', { email: 'Ann@a.test', nick: 'a' }, { email: 'ann@a.test', name: 'Ann' }],
  ["a provider's profile and an account", { username: 'ann42', displayName: 'Ann Lee' }, { username: 'ann' }],
  ['a profile and a text', { username: 'ann' }, 'ann@a.test'],
  ['a text and an account', 'ann@a.test', { username: 'ann' }],
  ['a name and the id itself', 'ann', 1],
])('sees the same person with %s', (_, before, now) => {
  expect(isOther(before, now)).toBe(false);
});

test('does not compare after the app has put another id into the session, or without a digest', () => {
  const now = digestUser(2, { name: 'Xia' }) ?? '';
  expect([isOtherUser(digestUser(1, { name: 'Ann' }) ?? '', now), isOtherUser('', now)]).toEqual([false, false]);
});

test('has no digest for a user without names', () => {
  expect(digestUser(1, { id: 1, role: 'admin' })).toBeNull();
});
