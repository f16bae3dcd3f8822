import { describe, expect, test } from 'vitest';
import { defaultPlacementRules, type PlacementRules, type SessionFamily } from '../placement/view.ts';
import {
  basics,
  deathOf,
  drain,
  killed,
  n1,
  n2,
  n3,
  ready,
  reportAll,
  settledWith,
  told,
} from './harness.test-suite.ts';
import { Membership } from './membership.ts';

const three = [n1, n2, n3];
const setRules = (rules: PlacementRules) => ({ kind: 'rules', rules }) as const;
const heavy: PlacementRules = { ...defaultPlacementRules, weights: { n1: 2 } };
/** All members are done, and time goes by. */
const rest = (membership: Membership, nowMs = 0) =>
  told([...reportAll(membership, undefined, nowMs), ...membership.step({ kind: 'tick' }, nowMs)]);
const light: PlacementRules = { ...defaultPlacementRules, weights: { n1: 0.5 } };

describe('a change of placement', () => {
  test('takes one view, which settles when all members are done', () => {
    const membership = settledWith(three);
    expect(told(membership.step(setRules(heavy), 0))).toEqual(['n1,n2,n3']);
    expect(membership.view?.homing).toEqual(heavy);
    expect(told(reportAll(membership, (node) => node !== n3))).toEqual([]);
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('shares the next view with others requested meanwhile, and needs none if nothing changes', () => {
    const membership = settledWith(three);
    membership.step(setRules(heavy), 0);
    expect(told(membership.step(setRules(light), 0))).toEqual([]);
    expect(rest(membership)).toEqual(['settled', 'n1,n2,n3']);
    expect(membership.view).toMatchObject({ homing: light });
    expect(rest(membership)).toEqual(['settled']);
    expect(told(membership.step(setRules(light), 0))).toEqual([]);
  });

  test('leaves the view settled if it only moves single users, but waits for one that is not', () => {
    const membership = settledWith(three);
    const pinning = (...families: string[]) =>
      setRules({
        ...defaultPlacementRules,
        exceptions: families.map((family) => ({ family: family as SessionFamily, arm: 0, node: n1, since: 0 })),
      });
    expect(told(membership.step(pinning('a'), 0))).toEqual(['n1,n2,n3', 'settled']);
    expect(told(membership.step(pinning('a', 'b'), 0))).toEqual(['n1,n2,n3', 'settled']);
    expect(told(membership.step(drain(n3), 0))).toEqual(['n1,n2 (n3 leaves)']);
    expect(told(membership.step(pinning('a', 'b', 'c'), 0))).toEqual([]);
  });

  test('stays when a member dies in the middle', () => {
    const membership = settledWith(three);
    membership.step(setRules(heavy), 0);
    expect(told(membership.step(killed(n2), 0))).toEqual(['n1,n3']);
    membership.step(ready(n2, 2), 0);
    expect(membership.view?.homing).toEqual(heavy);
  });

  test('does not wait for a dead node to return', () => {
    const membership = settledWith(three);
    membership.step(killed(n2), 0);
    reportAll(membership);
    expect(told(membership.step(setRules(heavy), 0))).toEqual(['n1,n3']);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2,n3']);
  });

  test('goes on under a new supervisor, even after a death', () => {
    const before = settledWith(three);
    before.step(setRules(heavy), 0);
    for (const dead of [[], [deathOf(n3)]]) {
      const membership = new Membership({ ...basics, term: 2, wanted: three, inherited: before.view });
      membership.step({ kind: 'inherited', dead }, 0);
      membership.step(ready(n3, 2), 0);
      expect(membership.view?.homing).toEqual(heavy);
    }
  });

  test('waits for a drain that was requested earlier', () => {
    const membership = settledWith(three);
    membership.step(setRules(heavy), 0);
    membership.step(drain(n2), 1);
    membership.step(setRules(light), 2);
    expect(rest(membership, 3)).toEqual(['settled', 'n1,n3 (n2 leaves)']);
  });
});
