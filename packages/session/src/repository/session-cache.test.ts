import type { SessionId } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { CachedSession } from './cached-session.ts';
import { SessionCache } from './session-cache.ts';

const sessionOf = (name: string): CachedSession =>
  Object.assign(new CachedSession(name as SessionId, name), { bytes: 10 });
const namesIn = (cache: SessionCache): string[] => [...cache.all()].map(({ name }) => name);

describe('the cache of a repository', () => {
  test.each([
    ['sessions', { sessions: 3, bytes: 1_000 }],
    ['bytes', { sessions: 1_000, bytes: 30 }],
  ])('evicts the least recently used session at its limit of %s', (_, limits) => {
    const cache = new SessionCache(limits);
    const a = sessionOf('a');
    for (const session of [a, sessionOf('b'), a, sessionOf('c')]) cache.put(session);
    expect(namesIn(cache)).toEqual(['a', 'c']);
    expect([cache.bytes, cache.living, cache.isFull, cache.named('b')]).toEqual([20, 2, false, undefined]);
  });

  test('evicts no session whose changes are not written yet', () => {
    const cache = new SessionCache({ sessions: 3, bytes: 1_000 });
    const a = sessionOf('a');
    a.next.drop('cart');
    for (const session of [a, sessionOf('b'), sessionOf('c')]) cache.put(session);
    expect(namesIn(cache)).toEqual(['a', 'c']);
  });

  test('keeps a session that was created again when a request still has its tombstone', () => {
    const cache = new SessionCache({ sessions: 3, bytes: 1_000 });
    const [tombstone, again] = [Object.assign(sessionOf('a'), { deleted: true }), sessionOf('a')];
    for (const session of [tombstone, again, tombstone]) cache.put(session);
    cache.drop(tombstone);
    expect(cache.get(again.id)).toBe(again);
  });
});
