import { expect, test } from 'vitest';
import { decideExpiry, keptUntil } from './expiry.ts';

const minute = 60_000;
const lifetimes = { idleMs: 30 * minute, deadlineMs: 10_000 };
const session = { isDeleted: false, touchedAt: 0, expiresAt: 1_000 * minute, lifeSeconds: 0, formerLifeSeconds: 0 };

test.each([
  ['within the idle limit', {}, 30, 'keep'],
  ['past the idle limit', {}, 31, 'forget'],
  ['within its own longer limit', { lifeSeconds: 3_600 }, 59, 'keep'],
  ['past the absolute limit', { expiresAt: 5 * minute }, 5.5, 'end'],
  ['expired, while another log has it with a longer life', { formerLifeSeconds: 3_600 }, 31, 'end'],
  ['a tombstone', { isDeleted: true }, 30, 'keep'],
  ['an old tombstone', { isDeleted: true }, 31, 'forget'],
  [
    'a tombstone of a session with a longer life in another log',
    { isDeleted: true, formerLifeSeconds: 3_600 },
    59,
    'keep',
  ],
])('decides the expiry of %s', (_, life, minutes, expected) => {
  expect(decideExpiry({ ...session, ...life }, lifetimes, minutes * minute)).toBe(expected);
});

test('says until when a session or a tombstone is kept, to the millisecond', () => {
  const seconds = [0, 1, 20, 1_800, 3_600];
  for (const isDeleted of [false, true])
    for (const expiresAt of [minute, 31 * minute, 1_000 * minute])
      for (const lifeSeconds of seconds)
        for (const formerLifeSeconds of seconds) {
          const life = { isDeleted, touchedAt: 5_000, expiresAt, lifeSeconds, formerLifeSeconds };
          const until = keptUntil(life, lifetimes);
          const areKept = [until, until + 1].map((nowMs) => decideExpiry(life, lifetimes, nowMs) === 'keep');
          expect(areKept, JSON.stringify(life)).toEqual([true, false]);
        }
});
