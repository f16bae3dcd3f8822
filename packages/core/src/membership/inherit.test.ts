import { describe, expect, test } from 'vitest';
import type { View } from '../placement/view.ts';
import {
  basics,
  deathOf,
  drain,
  left,
  n1,
  n2,
  n3,
  ready,
  reportAll,
  settledWith,
  told,
  undrain,
} from './harness.test-suite.ts';
import { Membership } from './membership.ts';

const three = [n1, n2, n3];
const inheriting = (inherited: View | null, wanted = three) =>
  new Membership({ ...basics, term: 2, wanted, inherited });

describe('a supervisor that takes over', () => {
  test('publishes the same ring in a higher view if all members live', () => {
    const { view } = settledWith(three);
    const membership = inheriting(view);
    expect(membership.view).toBe(view);
    const [effect] = membership.step({ kind: 'inherited', dead: [] }, 0);
    expect(effect).toMatchObject({ kind: 'publish', view: { ...view, term: 2, number: 2 }, deaths: [] });
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('removes all that died meanwhile in one view, which says how they died', () => {
    const membership = inheriting(settledWith(three).view);
    const effects = membership.step({ kind: 'inherited', dead: [deathOf(n1), deathOf(n3), deathOf(n2, 9)] }, 0);
    expect(effects).toMatchObject([{ view: { ring: [n2] }, deaths: [{ node: n1 }, { node: n3 }] }]);
  });

  test('begins with an empty ring if no member lives, until a new worker is ready', () => {
    const membership = inheriting(settledWith([n1]).view, [n1]);
    expect(told(membership.step({ kind: 'inherited', dead: [deathOf(n1)] }, 0))).toEqual(['']);
    expect(told(membership.step(ready(n1, 2), 0))).toEqual(['n1']);
    expect(membership.view).toMatchObject({ term: 2, number: 3 });
  });

  test('publishes nothing before it has the inherited view', () => {
    const membership = inheriting(settledWith([n1, n2]).view);
    expect(told(membership.step(ready(n3), 0))).toEqual([]);
    expect(told(membership.step({ kind: 'inherited', dead: [] }, 0))).toEqual(['n1,n2', 'n1,n2,n3']);
  });

  test('continues a join', () => {
    const before = settledWith([n1, n2]);
    before.step({ kind: 'want', nodes: three }, 0);
    before.step(ready(n3), 0);
    const membership = inheriting(before.view);
    expect(told(membership.step({ kind: 'inherited', dead: [] }, 0))).toEqual(['n1,n2,n3']);
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('continues a drain although another member has died', () => {
    const before = settledWith(three);
    before.step(drain(n2), 0);
    const membership = inheriting(before.view);
    expect(told(membership.step({ kind: 'inherited', dead: [deathOf(n3)] }, 0))).toEqual(['n1 (n2 leaves)']);
  });

  test('declares a leaving member drained again, even if it has already ended', () => {
    const before = settledWith(three);
    before.step(drain(n2), 0);
    reportAll(before);
    const membership = inheriting(before.view);
    expect(told(membership.step({ kind: 'inherited', dead: [] }, 0))).toEqual(['n1,n3 (n2 leaves)']);
    expect(told(reportAll(membership))).toEqual(['drained n2.1', 'settled']);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3']);
  });

  test('does not take back a leaving member that may have been told to end', () => {
    const before = settledWith(three);
    before.step(drain(n2), 0);
    reportAll(before);
    const membership = inheriting(before.view);
    membership.step({ kind: 'inherited', dead: [] }, 0);
    expect(told(membership.step(undrain(n2), 0))).toEqual([]);
    expect(told(reportAll(membership))).toEqual(['drained n2.1', 'settled, not whole']);
    expect(told(membership.step(left(n2), 0))).toEqual(['n1,n3']);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2,n3']);
  });

  test('drains the nodes above the wanted number', () => {
    const membership = inheriting(settledWith(three).view, [n1, n2]);
    membership.step({ kind: 'inherited', dead: [] }, 0);
    reportAll(membership);
    expect(told(membership.step({ kind: 'tick' }, 0))).toEqual(['n1,n2 (n3 leaves)']);
  });

  test('cancels a drain that would now leave no member', () => {
    const before = settledWith([n1, n2]);
    before.step(drain(n1), 0);
    reportAll(before);
    const membership = inheriting(before.view, [n1]);
    membership.step({ kind: 'inherited', dead: [deathOf(n1), deathOf(n2)] }, 0);
    expect(told(membership.step(drain(n1), 0))).toEqual(['refused n1: last']);
    expect(told(membership.step(ready(n1, 2), 0))).toEqual(['n1']);
  });
});
