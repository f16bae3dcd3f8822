import { describe, expect, test } from 'vitest';
import type { NodeId } from '../base/ids.ts';
import { defaultPlacementRules } from '../placement/view.ts';
import { killed, n1, n2, ready, reportAll, settledWith, told } from './harness.test-suite.ts';
import type { Membership } from './membership.ts';

const standby = (nodes: readonly NodeId[], main = 0) =>
  ({ kind: 'standby', nodes, rules: { ...defaultPlacementRules, main } }) as const;

/** n1 serves, and n2 is ready and on standby. */
function prepared(): Membership {
  const membership = settledWith([n1]);
  membership.step({ kind: 'want', nodes: [n1, n2] }, 0);
  membership.step(standby([n2]), 0);
  expect(told(membership.step({ ...ready(n2), versionSlot: 1 }, 0))).toEqual([]);
  return membership;
}

describe('a node on standby', () => {
  test('replaces the serving one in a single view, which has the new rules', () => {
    const membership = prepared();
    expect(told(membership.step(standby([n1], 1), 0))).toEqual(['n2 (n1 leaves)']);
    expect(membership.view?.homing?.main).toBe(1);
  });

  test('has the replaced node drained once it has its sessions', () => {
    const membership = prepared();
    membership.step(standby([n1], 1), 0);
    expect(told(reportAll(membership))).toEqual(['drained n1.1', 'settled']);
  });

  test('does not step in when the serving one dies', () => {
    const membership = prepared();
    expect(told(membership.step(killed(n1), 0))).toEqual(['']);
    expect(told(membership.step({ kind: 'tick' }, 60_000))).toEqual([]);
    expect(told(membership.step(ready(n1, 2), 60_000))).toEqual(['n1']);
  });
});
