import { describe, expect, test } from 'vitest';
import {
  basics,
  drain,
  killed,
  left,
  n1,
  n2,
  n3,
  n4,
  ready,
  reportAll,
  settledWith,
  startedWith,
  told,
  undrain,
} from './harness.test-suite.ts';
import { Membership, rejoinWaitMs } from './membership.ts';

const three = [n1, n2, n3];

describe('a drain', () => {
  test('begins at once in a settled ring, and removes the member when it has ended', () => {
    const membership = settledWith(three);
    expect(told(membership.step(drain(n2), 0))).toEqual(['n1,n3 (n2 leaves)']);
    expect(membership.view?.members['n2']?.incarnation).toBe(1);
    expect(told(reportAll(membership))).toEqual(['drained n2.1', 'settled']);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3']);
    expect(membership.view?.members['n2']).toBeUndefined();
  });

  test('is forgotten when its node is removed, so that a later node of that name joins', () => {
    const membership = settledWith([n1, n2]);
    membership.step(drain(n2), 0);
    reportAll(membership);
    membership.step(left(n2), 0);
    membership.step({ kind: 'want', nodes: [n1] }, 0);
    membership.step({ kind: 'want', nodes: [n1, n2] }, 0);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2']);
  });

  test('is not complete until every other member has taken over its sessions', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    expect(told(reportAll(membership, (node) => node !== n3))).toEqual([]);
    expect(told(reportAll(membership, (node) => node === n3))).toEqual(['drained n2.1', 'settled']);
  });

  test('waits until the view is settled', () => {
    const membership = startedWith(three);
    expect(told(membership.step(drain(n2), 0))).toEqual([]);
    expect(told(reportAll(membership))).toEqual(['settled']);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n3 (n2 leaves)']);
  });

  test('waits until the member of an earlier drain has ended', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    expect(told(membership.step(drain(n3), 0))).toEqual([]);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual([]);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3']);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1 (n3 leaves)']);
  });

  test('is refused if no member would remain, counting those about to leave', () => {
    const membership = settledWith([n1, n2]);
    membership.step(drain(n2), 0);
    expect(told(membership.step(drain(n1), 0))).toEqual(['refused n1: last']);
    const alone = settledWith([n1]);
    expect(told(alone.step(drain(n1), 0))).toEqual(['refused n1: last']);
    reportAll(alone);
    expect(told(alone.step({ kind: 'tick' }, 0))).toEqual([]);
  });

  test('is refused for the last starting node of an empty ring', () => {
    const membership = new Membership({ ...basics, wanted: [n1, n2] });
    expect(told(membership.step(drain(n2), 0))).toEqual([]);
    expect(told(membership.step(drain(n1), 0))).toEqual(['refused n1: last']);
    expect(told(membership.step(ready(n1), 0))).toEqual(['n1']);
  });

  test('goes on when another member dies, and discards earlier reports', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    reportAll(membership, (node) => node === n1);
    expect(told(membership.step(killed(n3), 5))).toEqual(['n1 (n2 leaves)']);
    expect(told(reportAll(membership, (node) => node === n2))).toEqual([]);
    expect(told(reportAll(membership))).toEqual(['drained n2.1', 'settled, not whole']);
  });

  test('goes on after a while if a dead member does not return', () => {
    const membership = settledWith(three);
    membership.step(killed(n3), 0);
    membership.step(drain(n2), 0);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, rejoinWaitMs - 1))).toEqual([]);
    expect(told(membership.step({ kind: 'tick' }, rejoinWaitMs))).toEqual(['n1 (n2 leaves)']);
  });

  test('is cancelled before it begins if all other members die', () => {
    const membership = startedWith([n1, n2]);
    membership.step(drain(n2), 0);
    expect(told(membership.step(killed(n1), 0))).toEqual(['n2']);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, rejoinWaitMs))).toEqual([]);
  });

  test('counts as a death if the member dies while it leaves', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    const [effect] = membership.step(killed(n2), 0);
    expect(effect).toMatchObject({ kind: 'publish', view: { ring: [n1, n3], leaving: [] }, deaths: [{ node: n2 }] });
  });

  test('keeps the leaving member, with its remaining sessions, if all others die', () => {
    const membership = settledWith([n1, n2]);
    membership.step(drain(n2), 0);
    expect(told(membership.step(killed(n1), 0))).toEqual([' (n2 leaves)']);
    expect(told(membership.step(ready(n1, 2), 0))).toEqual(['n1 (n2 leaves)']);
    expect(membership.view?.members).toMatchObject({ n1: { incarnation: 2 }, n2: { incarnation: 1 } });
    expect(told(reportAll(membership))).toEqual(['drained n2.1', 'settled']);
  });

  test('returns the member to the ring if all others die and it is wanted again', () => {
    const membership = settledWith([n1, n2]);
    membership.step(drain(n2), 0);
    membership.step(killed(n1), 0);
    membership.step(undrain(n2), 0);
    expect(told(membership.step(ready(n1, 2), 0))).toEqual(['n1,n2']);
  });

  test('is cancelled by an undrain while it waits', () => {
    const membership = startedWith(three);
    membership.step(drain(n2), 0);
    expect(told(membership.step(undrain(n2), 0))).toEqual([]);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual([]);
  });

  test('lets the same worker join again after an undrain while it leaves', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    expect(told(membership.step(undrain(n2), 0))).toEqual(['n1,n2,n3']);
    expect(told(reportAll(membership))).toEqual(['settled']);
    expect(membership.view?.members['n2']?.incarnation).toBe(1);
  });

  test('needs a new worker after an undrain that comes too late', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    reportAll(membership);
    expect(told(membership.step(undrain(n2), 0))).toEqual(['settled, not whole']);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3']);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2,n3']);
  });

  test('waits until a joining node has joined', () => {
    const membership = settledWith([n1, n2]);
    membership.step({ kind: 'want', nodes: three }, 0);
    membership.step(ready(n3), 0);
    expect(told(membership.step(drain(n3), 0))).toEqual([]);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n2 (n3 leaves)']);
  });

  test('lets a node outside the ring end as soon as it is ready', () => {
    const membership = startedWith(three);
    membership.step(killed(n3), 0);
    membership.step(killed(n2), 0);
    membership.step(killed(n1), 0);
    membership.step(ready(n3, 2), 0);
    expect(told(membership.step(drain(n3), 0))).toEqual(['drained n3.2']);
    expect(told(membership.step(ready(n3, 3), 0))).toEqual(['drained n3.3']);
  });

  test('leaves the cluster whole without the drained node', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    reportAll(membership);
    membership.step(left(n2), 0);
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('lets a join go on without waiting for the member that was told to end', () => {
    const membership = settledWith(three);
    membership.step(drain(n2), 0);
    reportAll(membership);
    membership.step({ kind: 'want', nodes: [...three, n4] }, 0);
    expect(told(membership.step(ready(n4), 0))).toEqual(['n1,n3,n4 (n2 leaves)']);
    expect(told(reportAll(membership, (node) => node !== n2))).toEqual(['settled']);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3,n4']);
  });
});

describe('scaling', () => {
  test('drains the last nodes first, one at a time', () => {
    const membership = settledWith([n1, n2, n3, n4]);
    expect(told(membership.step({ kind: 'want', nodes: [n1, n2] }, 0))).toEqual(['n1,n2,n3 (n4 leaves)']);
    expect(told(reportAll(membership))).toEqual(['drained n4.1', 'settled']);
    membership.step(left(n4), 0);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n2 (n3 leaves)']);
  });

  test('adds nodes when they are ready, and is whole when all have joined', () => {
    const membership = settledWith([n1]);
    expect(told(membership.step({ kind: 'want', nodes: [n1, n2, n3] }, 0))).toEqual(['settled, not whole']);
    expect(told(membership.step(ready(n2), 0))).toEqual(['n1,n2']);
    expect(told(reportAll(membership))).toEqual(['settled, not whole']);
    membership.step(ready(n3), 0);
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('keeps a leaving node that is wanted again', () => {
    const membership = settledWith(three);
    membership.step({ kind: 'want', nodes: [n1, n2] }, 0);
    expect(told(membership.step({ kind: 'want', nodes: three }, 0))).toEqual(['n1,n2,n3']);
  });

  test('reports a whole ring when a node that never came is no longer wanted', () => {
    const membership = settledWith([n1, n2]);
    membership.step({ kind: 'want', nodes: three }, 0);
    expect(told(membership.step({ kind: 'want', nodes: [n1, n2] }, 0))).toEqual(['settled']);
  });

  test('alternates waiting joins and drains', () => {
    const membership = settledWith([n1, n2]);
    membership.step({ kind: 'want', nodes: [n1, n2, n3, n4] }, 0);
    membership.step(ready(n3), 0);
    membership.step(drain(n2), 0);
    membership.step(ready(n4), 0);
    // It is the drain's turn, and it needs a settled view: the other join waits for it.
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual([]);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n3 (n2 leaves)']);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n3,n4 (n2 leaves)']);
  });

  test('gives a drain its turn while another node is in a crash loop', () => {
    const membership = settledWith(three);
    membership.step(killed(n3), 0);
    membership.step(drain(n2), 0);
    membership.step(ready(n3, 2), 1);
    membership.step(killed(n3, 2), 2);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 3))).toEqual([]);
    expect(told(membership.step(ready(n3, 3), rejoinWaitMs))).toEqual(['n1 (n2 leaves)']);
  });

  test('admits a node that returns faster than views settle, and drains in the first settled view', () => {
    const membership = settledWith(three);
    membership.step(killed(n3), 0);
    membership.step(drain(n2), 0);
    for (const life of [2, 3, 4]) {
      expect(told(membership.step(ready(n3, life), life * rejoinWaitMs))).toEqual(['n1,n2,n3']);
      expect(told(membership.step(killed(n3, life), life * rejoinWaitMs))).toEqual(['n1,n2']);
    }
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 4 * rejoinWaitMs))).toEqual(['n1 (n2 leaves)']);
  });
});
