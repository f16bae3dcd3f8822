import { expect, test } from 'vitest';
import { hasOneNode, servesAlone } from './one-node.ts';

test('a site has one node if all others are drained', () => {
  expect([hasOneNode([]), hasOneNode(['n1']), hasOneNode(['n1', 'n2'])]).toEqual([false, true, false]);
  expect(hasOneNode(['n1', 'n2'], (node) => node !== 'n2')).toBe(true);
});

test('a node serves alone only if it serves itself', () => {
  const rings = [['n1'], ['n2'], ['n1', 'n2'], []];
  expect(rings.map((ring) => servesAlone('n1', ring))).toEqual([true, false, false, false]);
});
