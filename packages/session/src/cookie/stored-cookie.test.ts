import { expect, test } from 'vitest';
import { encode } from '../codec/codec.ts';
import { cookieAttribute, decodeCookie, isProlonged, moveExpiry } from './stored-cookie.ts';

test.each([
  ['flat', { path: '/', expires: new Date(5_000) }],
  ['nested', { path: '/', expires: new Date(5_000), own: { n: 1 } }],
])('gives each caller its own copy of %s cookie data', (_, data) => {
  const bytes = encode(cookieAttribute, data);
  for (let reads = 0; reads < 3; reads += 1) {
    const read = decodeCookie(bytes);
    expect(read).toEqual(data);
    read.expires?.setTime(0);
    Object.assign(read.own ?? {}, { n: 2 });
    Object.assign(read, { path: '/changed' });
  }
});

const stored = { path: '/', originalMaxAge: 3_600_000, expires: new Date(3_600_000) };

test('does not write the cookie of @fastify/session again because it remembers the expiry that it has read', () => {
  expect(moveExpiry(stored, { ...stored, expires: new Date(3_600_100), originalExpires: stored.expires })).toBeNull();
});

test.each([
  ['a later expiry', { expires: new Date(3_700_000), originalExpires: stored.expires }, true],
  ['an earlier expiry', { expires: new Date(60_000) }, false],
  ['another maxAge', { expires: new Date(7_200_000), originalMaxAge: 7_200_000 }, false],
  ['another path', { expires: new Date(3_700_000), path: '/shop' }, false],
])('judges whether %s only prolongs a cookie', (_, changed, expected) => {
  expect(isProlonged(stored, { ...stored, ...changed })).toBe(expected);
});
