import { describe, expect, test } from 'vitest';
import type { NodeId } from '../base/ids.ts';
import { sipKey } from '../base/siphash.ts';
import { primaryOf } from '../placement/placement-ring.ts';
import { createRank } from '../placement/rank.ts';
import { formatSessionId } from '../placement/session-id.ts';
import { defaultPlacementRules, effectiveRulesOf, shiftBuckets, type View } from '../placement/view.ts';
import {
  basics,
  drain,
  killed,
  n1,
  n2,
  n3,
  n4,
  ready,
  reportAll,
  settledWith,
  told,
  undrain,
} from './harness.test-suite.ts';
import { Membership } from './membership.ts';
import { returnStepMsMax, stepMsMax } from './slow-start.ts';

const viewOf = ({ view }: Membership): View => view as View;
const shareOf = (membership: Membership, node = n3): number => viewOf(membership).slowStart?.nodes[node] ?? 1;
const makeBusy = (membership: Membership, nowMs = 0) => membership.step({ kind: 'traffic', requests: 2_000 }, nowMs);
const report = (membership: Membership, node: NodeId, busy: number, view = viewOf(membership)) =>
  membership.step({ kind: 'load', node, view, busy }, 0);

/** A busy cluster of three nodes in which n3 has died, and has just joined again. */
function revived(): Membership {
  const membership = settledWith([n1, n2, n3]);
  makeBusy(membership);
  membership.step(killed(n3), 0);
  membership.step(ready(n3, 2), 0);
  return membership;
}

/** The same after its first users have come, at the share with which a new node begins. */
function returned(): Membership {
  const membership = revived();
  for (let step = 0; step < 2; step++) report(membership, n3, 0);
  return membership;
}

describe('a worker that joins', () => {
  test('begins with very few users after a death', () => {
    const membership = revived();
    const shares = [shareOf(membership)];
    for (let step = 0; step < 3; step++) shares.push(report(membership, n3, 0) && shareOf(membership));
    expect(shares).toEqual([1 / 256, 1 / 64, 1 / 16, 1 / 8]);
  });

  test('begins with more users after a restart, and each step doubles them', () => {
    const membership = settledWith([n1, n2, n3]);
    makeBusy(membership);
    membership.step(drain(n3), 0);
    reportAll(membership);
    membership.step({ kind: 'left', node: n3, incarnation: 1 }, 0);
    membership.step(undrain(n3), 0);
    membership.step(ready(n3, 2), 0);
    reportAll(membership);
    expect(shareOf(membership)).toBe(1 / 16);
    membership.step({ kind: 'tick' }, stepMsMax);
    const shares = [shareOf(membership)];
    for (let step = 0; step < 3; step++) shares.push(report(membership, n3, 0) && shareOf(membership));
    expect(shares).toEqual([1 / 8, 1 / 4, 1 / 2, 1]);
  });

  test('gets its whole share at once in a quiet cluster, and long after a burst', () => {
    const membership = settledWith([n1, n2, n3]);
    makeBusy(membership);
    membership.step(killed(n3), 60_000);
    membership.step(ready(n3, 2), 60_000);
    expect(viewOf(membership)).not.toHaveProperty('slowStart');
  });

  test('gets its own users back in steps, and no other user moves', () => {
    const key = sipKey(new Uint8Array(16).fill(1));
    const rank = createRank(key);
    const ids = Array.from({ length: 3_000 }, (_, at) =>
      formatSessionId(
        { versionSlot: 0, placement: Uint8Array.of(at >> 8, at, 1, 2, 3), random: new Uint8Array(16) },
        key,
      ),
    );
    const primariesOf = (membership: Membership) => ids.map((id) => primaryOf(rank, viewOf(membership), id));
    const membership = returned();
    let before = primariesOf(membership);
    expect(before.filter((node) => node === n3).length / ids.length).toBeCloseTo(1 / 33, 1);
    for (const share of [1, 2, 3, 4, 5, 6, 7, 8].map((eighths) => eighths / 8)) {
      report(membership, n3, 0.1);
      const after = primariesOf(membership);
      expect([shareOf(membership), new Set(after.filter((node, at) => node !== before[at]))]).toEqual([
        share,
        new Set([n3]),
      ]);
      before = after;
    }
    expect(before).toEqual(primariesOf(settledWith([n1, n2, n3])));
  });

  test('keeps its share while it is busy, until the time of the step is over', () => {
    const membership = returned();
    expect(report(membership, n3, 0.8)).toEqual([]);
    expect(membership.step({ kind: 'tick' }, returnStepMsMax - 1)).toEqual([]);
    membership.step({ kind: 'tick' }, returnStepMsMax);
    expect(shareOf(membership)).toBe(1 / 8);
  });

  test('has all its users back after 18 s, even if it never keeps up', () => {
    const membership = revived();
    let nowMs = 0;
    while (shareOf(membership) < 1 && nowMs < 60_000) {
      nowMs += 100;
      makeBusy(membership, nowMs);
      membership.step({ kind: 'tick' }, nowMs);
    }
    expect(nowMs).toBe(18_000);
  });

  test('gets more while the others are busier still', () => {
    const membership = returned();
    for (const node of [n1, n2]) report(membership, node, 0.95);
    report(membership, n3, 0.8);
    expect(shareOf(membership)).toBe(1 / 8);
  });

  test('gets no step for a report about an earlier view', () => {
    const membership = returned();
    const first = viewOf(membership);
    report(membership, n3, 0);
    expect([report(membership, n3, 0, first), shareOf(membership)]).toEqual([[], 1 / 8]);
  });

  test('delays the next drain until it has its whole share', () => {
    const membership = returned();
    membership.step(drain(n1), 0);
    expect(told([...reportAll(membership), ...membership.step({ kind: 'tick' }, 0)])).toEqual([]);
    for (let step = 0; step < 8; step++) report(membership, n3, 0);
    expect(told([...reportAll(membership), ...membership.step({ kind: 'tick' }, 0)])).toEqual([
      'settled',
      'n2,n3 (n1 leaves)',
    ]);
  });

  test('leaves no share behind when it dies', () => {
    const membership = returned();
    membership.step(killed(n3, 2), 0);
    expect(viewOf(membership)).not.toHaveProperty('slowStart');
  });

  test('needs no slow start if only its drain was cancelled', () => {
    const membership = settledWith([n1, n2, n3]);
    makeBusy(membership);
    membership.step(drain(n3), 0);
    expect(told(membership.step(undrain(n3), 0))).toEqual(['n1,n2,n3']);
    expect(shareOf(membership)).toBe(1);
  });

  test('gets its whole share from a supervisor that takes over', () => {
    const membership = new Membership({ ...basics, term: 2, wanted: [n1, n2, n3], inherited: viewOf(returned()) });
    membership.step({ kind: 'inherited', dead: [] }, 0);
    report(membership, n3, 0);
    expect(viewOf(membership)).not.toHaveProperty('slowStart');
  });
});

describe('a deploy', () => {
  const shiftTo = (from: number, to: number, below: number) =>
    ({ kind: 'rules', rules: { ...defaultPlacementRules, main: from, shift: { from, to, below } } }) as const;
  const belowOf = (membership: Membership) => effectiveRulesOf(viewOf(membership)).shift?.below;

  /** n3 and n4 run a new version, to which all users of a busy cluster are to move. */
  function deployed(): Membership {
    const membership = settledWith([n1, n2]);
    makeBusy(membership);
    membership.step({ kind: 'want', nodes: [n1, n2, n3, n4] }, 0);
    for (const node of [n3, n4]) membership.step({ ...ready(node), versionSlot: 1 }, 0);
    expect(told(reportAll(membership))).toEqual(['settled']);
    membership.step(shiftTo(0, 1, shiftBuckets), 0);
    return membership;
  }

  test('moves more users only when every new node keeps up', () => {
    const membership = deployed();
    report(membership, n3, 0.1);
    report(membership, n4, 0.8);
    expect(belowOf(membership)).toBe(shiftBuckets / 16);
    report(membership, n4, 0.1);
    expect(belowOf(membership)).toBe(shiftBuckets / 8);
  });

  test('gives its nodes no slow start while they have no users', () => {
    const membership = settledWith([n1, n2]);
    makeBusy(membership);
    membership.step(shiftTo(0, 1, 0), 0);
    membership.step({ kind: 'want', nodes: [n1, n2, n3, n4] }, 0);
    for (const node of [n3, n4]) membership.step({ ...ready(node), versionSlot: 1 }, 0);
    expect([viewOf(membership).ring, viewOf(membership).slowStart]).toEqual([[n1, n2, n3, n4], undefined]);
  });

  test('moves its next group before the last one has settled', () => {
    const membership = settledWith([n1, n2]);
    for (const below of [shiftBuckets / 4, shiftBuckets / 2]) membership.step(shiftTo(0, 1, below), 0);
    expect(belowOf(membership)).toBe(shiftBuckets / 2);
  });

  test('is rolled back at once during its slow start', () => {
    const membership = deployed();
    membership.step(shiftTo(0, 1, 0), 0);
    expect([belowOf(membership), viewOf(membership).slowStart]).toEqual([0, undefined]);
  });

  test('moves all users at once to nodes that have served before', () => {
    const membership = deployed();
    membership.step({ kind: 'rules', rules: { ...defaultPlacementRules, main: 1 } }, 0);
    reportAll(membership);
    membership.step(shiftTo(1, 0, shiftBuckets), 0);
    expect(belowOf(membership)).toBe(shiftBuckets);
  });
});
