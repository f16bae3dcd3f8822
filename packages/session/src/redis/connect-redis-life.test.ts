import { expect, test } from 'vitest';
import { type KeyExpiry, lifeMsMaxOf, showsOwnTtl } from './connect-redis-life.ts';

const minutes = (count: number): number => count * 60_000;
/** connect-redis gave it 15 minutes, 10 minutes ago, under a cookie of an hour. */
const key: KeyExpiry = {
  nowMs: 0,
  leftMs: minutes(5),
  unusedMs: minutes(10),
  cookieEndsAt: minutes(50),
  renewal: null,
};

test('finds the whole life that connect-redis gave, and not only what is left of it', () => {
  expect([showsOwnTtl(key), lifeMsMaxOf(key, true)]).toEqual([true, minutes(15)]);
  expect(lifeMsMaxOf({ ...key, cookieEndsAt: null }, false)).toBe(minutes(15));
});

test('sets no limit for a key that follows its cookie, or never expires', () => {
  for (const other of [{ leftMs: minutes(50) }, { leftMs: minutes(55) }, { leftMs: -1, cookieEndsAt: null }])
    expect([showsOwnTtl({ ...key, ...other }), lifeMsMaxOf({ ...key, ...other }, false)]).toEqual([false, Infinity]);
});

test("keeps the limit over Limpet's renewals, until connect-redis renews the key", () => {
  const lifeAfter = (endsAt: number): number =>
    lifeMsMaxOf({ ...key, renewal: { endsAt, lifeMsMax: minutes(20) } }, true);
  expect([lifeAfter(minutes(5)), lifeAfter(minutes(3))]).toEqual([minutes(20), minutes(15)]);
});
