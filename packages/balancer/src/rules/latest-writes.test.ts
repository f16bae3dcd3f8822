import { expect, test } from 'vitest';
import { LatestWrites } from './latest-writes.ts';

test('names the node at which a write of the address is overdue, until it has its response', () => {
  const writes = new LatestWrites<string>();
  const first = { node: 'n2', sinceMs: 0 };
  const second = { node: 'n2', sinceMs: 500 };
  writes.begin('a', first);
  expect([writes.nodeToFollow('a', 500), writes.nodeToFollow('b', 500)]).toEqual(['n2', null]);
  writes.begin('a', second);
  writes.end('a', first);
  expect(writes.nodeToFollow('a', 1_000)).toBe('n2');
  writes.end('a', second);
  expect(writes.nodeToFollow('a', 1_000)).toBeNull();
});

test('binds no address that writes all the time to a node', () => {
  const writes = new LatestWrites<string>();
  for (let nowMs = 0; nowMs < 1_000; nowMs += 5) {
    expect(writes.nodeToFollow('proxy', nowMs)).toBeNull();
    writes.begin('proxy', { node: 'n1', sinceMs: nowMs });
  }
});
