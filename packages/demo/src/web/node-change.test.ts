import { expect, test } from 'vitest';
import { decideMove, formatMove, isOver, moveShownMs, type NodeChange } from './session-location.ts';
import { storeOf } from './store.ts';

const now = 1_000_000;
const seen = { node: 'n2', at: now - 60_000, buddy: 'n4' };
const told = (moved: NodeChange | null, store = 'buddy'): string | null =>
  moved && formatMove(moved, now, storeOf(store));

test('reports no move when the node is the same and has not died', () => {
  expect(decideMove(seen, null, 'n2', now, null)).toBeNull();
});

test('says when the node died and which one serves now', () => {
  expect(told(decideMove(seen, null, 'n4', now, now - 3_100))).toBe('n2 died 3 s ago. Its buddy n4 serves you now.');
});

test.each([
  ['rediss://cache.example:6379', 'n4 has read your session from Redis, and serves you now.'],
  ['memcached://127.0.0.1', 'n4 has read your session from memcached, and serves you now.'],
  ['./redis.mjs', 'n4 has read your session from Redis, and serves you now.'],
  ['sealed', 'It held nothing of yours: your session is in your cookie.'],
])('credits the store %s, and no buddy', (store, text) => {
  expect(told(decideMove(seen, null, 'n4', now, now - 3_100), store)).toBe(`n2 died 3 s ago. ${text}`);
});

test('names both nodes when no death is known', () => {
  expect(told(decideMove(seen, null, 'n4', now, null))).toBe('You have moved from n2 to n4.');
});

test('does not report a death before the last response again', () => {
  expect(decideMove(seen, null, 'n2', now, now - 90_000)).toBeNull();
});

test('reports both the death and the restart when they happened between two clicks', () => {
  expect(told(decideMove(seen, null, 'n2', now, now - 3_000))).toBe(
    'n2 died 3 s ago, and was back before your next request.',
  );
});

test('names the buddy after the session has moved back', () => {
  const away = { from: 'n2', to: 'n4', at: now - 2_000, diedAt: now - 3_000, byBuddy: true };
  expect(told(decideMove({ node: 'n4', at: now - 2_000 }, away, 'n2', now, null))).toBe(
    'n2 died 3 s ago. Its buddy n4 served you until n2 was back.',
  );
});

test('calls no third node the buddy, also after the session has moved back', () => {
  const away = decideMove(seen, null, 'n1', now, now - 3_000);
  expect(told(away)).toBe('n2 died 3 s ago. n1 serves you now.');
  expect(told(decideMove({ node: 'n1', at: now, buddy: 'n2' }, away, 'n2', now, null))).toBe(
    'n2 died 3 s ago. n1 served you until n2 was back.',
  );
});

test('shows a move only for a while', () => {
  const moved = { from: 'n2', to: 'n4', at: now, diedAt: null };
  expect([isOver(moved, now + moveShownMs), isOver(moved, now + moveShownMs + 1)]).toEqual([false, true]);
});

test('says that a node has restarted before it has read the session from Redis', () => {
  expect(told(decideMove(seen, null, 'n2', now, now - 3_000), 'redis://127.0.0.1')).toBe(
    'n2 died 3 s ago. It has restarted, has read your session from Redis, and serves you now.',
  );
});
