import type { View } from '@limpet/core';
import { expect, test } from 'vitest';
import { MoveCounter } from './move-counter.ts';

const viewOf = (ring: readonly string[], leaving: readonly string[] = []): View => ({ ring, leaving }) as never;
const [two, three] = [viewOf(['n1', 'n2']), viewOf(['n1', 'n2', 'n3'])];

test('adds up what the workers have copied until the cluster has settled', () => {
  const counter = new MoveCounter();
  counter.published(three, two);
  counter.record('n3', { 'n2.1': 4, 'n1.2': 5 });
  counter.published(three, three);
  counter.record('n3', { 'n1.2': 1 });
  counter.record('n1', {});
  expect(counter.settled()).toEqual({ kind: 'join', gained: { n1: -6, n2: -4, n3: 10 } });

  // A single user has been moved, which needs no settling.
  counter.record('n1', { 'n2.1': 1 });
  counter.published(viewOf(['n1', 'n2'], ['n3']), three);
  counter.record('n1', { 'n3.1': 6 });
  expect(counter.settled()).toEqual({ kind: 'drain', gained: { n1: 6, n3: -6 } });
});

test('gives no counts if nothing has moved', () => {
  const counter = new MoveCounter();
  counter.published(three, two);
  counter.record('n3', {});
  expect(counter.settled()).toBeNull();
});
