import { expect, test } from 'vitest';
import { decideExpiry, tombstonesMax } from './expiry.ts';

const minute = 60_000;
const lifetimes = { idleMs: 30 * minute, deadlineMs: 10_000 };
const session = { isDeleted: false, touchedAt: 0, expiresAt: 1_000 * minute, lifeSeconds: 0, formerLifeSeconds: 0 };
const many = tombstonesMax + 1;

test.each([
  ['within the idle limit', {}, 0, 30, 'keep'],
  ['past the idle limit', {}, 0, 31, 'forget'],
  ['within its own longer limit', { lifeSeconds: 3_600 }, 0, 59, 'keep'],
  ['past the absolute limit', { expiresAt: 5 * minute }, 0, 5.5, 'end'],
  ['expired, while another log has it with a longer life', { formerLifeSeconds: 3_600 }, 0, 31, 'end'],
  ['a tombstone', { isDeleted: true }, 0, 30, 'keep'],
  ['an old tombstone', { isDeleted: true }, 0, 31, 'forget'],
  [
    'a tombstone of a session with a longer life in another log',
    { isDeleted: true, formerLifeSeconds: 3_600 },
    0,
    59,
    'keep',
  ],
  ['one of too many tombstones, while a retry may come', { isDeleted: true }, many, 1, 'keep'],
  ['one of too many tombstones', { isDeleted: true }, many, 2, 'forget'],
  [
    'one of too many tombstones, of a session in another log',
    { isDeleted: true, formerLifeSeconds: 1 },
    many,
    2,
    'keep',
  ],
])('expiry: %s', (_, life, tombstones, minutes, expected) => {
  expect(decideExpiry({ ...session, ...life }, tombstones, lifetimes, minutes * minute)).toBe(expected);
});
