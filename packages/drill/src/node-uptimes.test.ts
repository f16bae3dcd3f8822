import { expect, test } from 'vitest';
import { NodeUptimes } from './outages.ts';

const n1 = (incarnation: number) => [{ id: 'n1', incarnation }];

test('waits five seconds before a node that has died early may die early again', () => {
  const uptimes = new NodeUptimes();
  uptimes.record(n1(1), 0, 1_000);
  expect(uptimes.restMs(['n1'], 1_100)).toBe(0);
  uptimes.record(n1(2), 1_100, 2_000);
  expect(uptimes.restMs(['n1'], 2_500)).toBe(4_500);
  // A fault that did not hit this node.
  uptimes.record(n1(2), 3_000, 3_500);
  expect(uptimes.restMs(['n1', 'n2'], 4_000)).toBe(3_000);
  expect(uptimes.restMs(['n2'], 4_000)).toBe(0);
});

test('does not wait for a node that died after a long uptime', () => {
  const uptimes = new NodeUptimes();
  uptimes.record(n1(1), 0, 1_000);
  uptimes.record(n1(2), 1_100, 2_000);
  uptimes.record(n1(3), 7_000, 8_000);
  expect(uptimes.restMs(['n1'], 8_100)).toBe(0);
});
