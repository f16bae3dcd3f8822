import { createRequire } from 'node:module';
import { sipKey, WorkingRecord } from '@limpet/core';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { MemoryEngine } from '../engine/memory-engine.ts';
import { type CookieData, changeExpiry, cookieOf, keepMaxAgeExact, wantExpiry } from './expiry.ts';

const { Cookie } = createRequire(import.meta.url)('express-session');
const hourMs = 3_600_000;
afterEach(() => void vi.restoreAllMocks());

test('a cookie of express-session keeps its maxAge if the process pauses between two readings of the clock', () => {
  keepMaxAgeExact(Cookie.prototype);
  let nowMs = Date.now();
  vi.spyOn(Date, 'now').mockImplementation(() => (nowMs += 15));
  const cookie = new Cookie({ maxAge: hourMs });
  cookie.maxAge = cookie.originalMaxAge;
  expect(cookie.originalMaxAge).toBe(hourMs);
});

describe('a request that overlaps with a change of maxAge', () => {
  const engine = new MemoryEngine({ macKeys: [sipKey(new Uint8Array(16))], idleMs: hourMs, absoluteMs: hourMs });

  function save(session: WorkingRecord, cookie: CookieData, read: CookieData | null): void {
    const wanted = wantExpiry(cookie, read, true, null, Date.now());
    const { attributes } = changeExpiry(session, wanted, { ms: null, isEvictable: false }, false, engine);
    for (const [name, value] of attributes) if (value !== null) session.attributes.set(name, value);
  }

  /** Returns the session's `maxAge` after the request has saved its old cookie with an expiry `fromNowMs` ahead. */
  function maxAgeAfter(fromNowMs: number): unknown {
    const cookie = (originalMaxAge: number, ms: number) => ({ originalMaxAge, expires: new Date(Date.now() + ms) });
    const session = new WorkingRecord(engine.mint(null));
    session.touchedAt = Date.now() - 60_000;
    save(session, cookie(hourMs, hourMs), null);
    const read = cookieOf(session, engine);
    save(session, cookie(720 * hourMs, 720 * hourMs), read);
    save(session, cookie(hourMs, fromNowMs), read);
    return cookieOf(session, engine)?.originalMaxAge;
  }

  test.each([0, 15, 5_000])('leaves that change alone if it has renewed its expiry %i ms before its end', (agoMs) => {
    expect(maxAgeAfter(hourMs - agoMs)).toBe(720 * hourMs);
  });

  test('stores an expiry that it has set itself', () => {
    expect(maxAgeAfter(1_000)).toBe(hourMs);
  });
});

test.each([8.64e15, Number.MAX_SAFE_INTEGER, Number.POSITIVE_INFINITY])(
  'a cookie of express-session with a maxAge of %d can be sent',
  (maxAge) => {
    keepMaxAgeExact(Cookie.prototype);
    expect(new Cookie({ maxAge }).serialize('sid', 'a')).toMatch(/; Expires=\w+, \d+ \w+ \d{6} /);
  },
);
