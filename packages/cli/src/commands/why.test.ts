import type { WhyResult } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { formatSession } from './session.ts';
import { formatWhy } from './why.ts';

const answer: WhyResult = {
  hash: '629011ec',
  secret: 1,
  secrets: 1,
  view: { term: 9, number: 1 },
  primary: 'n3',
  ranks: [
    { node: 'n3', role: 'primary' },
    { node: 'n1', role: 'buddy' },
    { node: 'n2', role: 'absent' },
  ],
  held: { version: 3, bytes: 1_010, createdAt: Date.now() - 3 * 3_600_000 },
  reason: null,
};

test('prints the node, the buddy and the age of a session', () => {
  expect(formatWhy(answer)).toEqual([
    'session 629011ec, signed by this cluster',
    'rank  node',
    '1     n3    primary: serves the session',
    '2     n1    buddy: takes over if n3 dies',
    '3     n2    not in service',
    'created 3 h ago, changed 3 times, 1,010 bytes',
  ]);
});

test('says why a session is not where hashing puts it', () => {
  const lineFor = (reason: WhyResult['reason']) => formatWhy({ ...answer, reason }).at(-2);
  expect(lineFor({ kind: 'put', place: 'n3', since: Date.now() - 90_000 })).toBe(
    'its user was moved to n3 1 min ago, by limpet move, a link or --rebalance',
  );
  expect(lineFor({ kind: 'version', name: 'v2' })).toBe('the session was created in v2, and stays there');
  expect(lineFor({ kind: 'rollout', from: 'v1', to: 'v2' })).toBe(
    'the users of v1 are moving to v2, and this user has moved',
  );
});

test('describes a session and its attributes without their values', () => {
  const found = { hash: '629011ec', primary: 'n3', buddies: ['n1'], version: 1, createdAt: Date.now(), bytes: 90_015 };
  expect(formatSession({ ...found, attributes: [['cart', 90_010]] })).toEqual([
    'session 629011ec is on n3, buddy n1',
    'created 0 s ago, changed 1 time, 90,015 bytes',
    '  cart 90,010',
  ]);
});
