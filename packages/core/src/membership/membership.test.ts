import { describe, expect, test } from 'vitest';
import { basics, killed, n1, n2, n3, ready, reportAll, startedWith, told } from './harness.test-suite.ts';
import { firstViewWaitMs, Membership } from './membership.ts';

const started = () => startedWith([n1, n2, n3]);

describe('membership', () => {
  test('start: all nodes ready: one view with all of them', () => {
    const membership = new Membership({ ...basics, wanted: [n1, n2] });
    expect(membership.step(ready(n2), 0)).toEqual([]);
    expect(told(membership.step(ready(n1), 1))).toEqual(['n1,n2']);
    expect(membership.view?.number).toBe(1);
  });

  test('start: one node does not come: the others start without it after a while', () => {
    const membership = new Membership({ ...basics, wanted: [n1, n2] });
    membership.step(ready(n1), 100);
    expect(membership.step({ kind: 'tick' }, 99 + firstViewWaitMs)).toEqual([]);
    expect(told(membership.step({ kind: 'tick' }, 100 + firstViewWaitMs))).toEqual(['n1']);
  });

  test('start: a node is given up: the others start at once, and are whole', () => {
    const membership = new Membership({ ...basics, wanted: [n1, n2] });
    membership.step(ready(n1), 0);
    expect(told(membership.step({ kind: 'givenUp', node: n2 }, 1))).toEqual(['n1']);
    expect(told(reportAll(membership))).toEqual(['settled']);
  });

  test('death: a ring member dies: the next view is without it and says how it died', () => {
    const membership = started();
    const [effect] = membership.step(killed(n2), 0);
    expect(effect).toMatchObject({ kind: 'publish', view: { number: 2, ring: [n1, n3] } });
    expect(effect?.kind === 'publish' && effect.deaths[0]?.node).toBe(n2);
    expect(Object.keys(membership.view?.members ?? {})).toEqual(['n1', 'n3']);
  });

  test('death: told of a former incarnation: nothing happens', () => {
    const membership = started();
    expect(membership.step(killed(n2, 9), 0)).toEqual([]);
  });

  test('join: a restarted node: in the ring at once, settled when all members are done', () => {
    const membership = started();
    membership.step(killed(n2), 0);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2,n3']);
    expect(membership.view?.members['n2']?.incarnation).toBe(2);
    expect(reportAll(membership, (node) => node !== n2)).toEqual([]);
    expect(told(reportAll(membership, (node) => node === n2))).toEqual(['settled']);
  });

  test('join: the joiner dies: the ring is as before', () => {
    const membership = started();
    membership.step(killed(n2), 0);
    membership.step(ready(n2, 2), 0);
    expect(told(membership.step(killed(n2, 2), 0))).toEqual(['n1,n3']);
  });

  test('join: a ring member dies meanwhile: the join goes on without it', () => {
    const membership = started();
    membership.step(killed(n2), 0);
    membership.step(ready(n2, 2), 0);
    expect(told(membership.step(killed(n3), 0))).toEqual(['n1,n2']);
  });

  test('join: the whole ring dies: the joiner is the ring', () => {
    const membership = new Membership({ ...basics, wanted: [n1] });
    membership.step(ready(n1), 0);
    membership.step({ kind: 'want', nodes: [n1, n2] }, 0);
    membership.step(ready(n2), 0);
    expect(told(membership.step(killed(n1), 0))).toEqual(['n2']);
  });

  test('join: two nodes return: the second does not wait for the first', () => {
    const membership = started();
    membership.step(killed(n2), 0);
    membership.step(killed(n3), 0);
    expect(told(membership.step(ready(n3, 2), 0))).toEqual(['n1,n3']);
    expect(told(membership.step(ready(n2, 2), 0))).toEqual(['n1,n2,n3']);
  });

  test('start: a node ends while it waits for the first view: it is not in it', () => {
    const membership = new Membership({ ...basics, wanted: [n1, n2] });
    membership.step(ready(n2), 0);
    expect(membership.step({ kind: 'left', node: n2, incarnation: 1 }, 0)).toEqual([]);
    expect(told(membership.step(ready(n1), firstViewWaitMs))).toEqual(['n1']);
  });

  test('settled: a report of an older view, or of a former incarnation: does not count', () => {
    const membership = started();
    membership.step(killed(n2), 0);
    membership.step(ready(n2, 2), 0);
    reportAll(membership, (node) => node !== n2);
    const done = (incarnation: number, number: number) =>
      told(membership.step({ kind: 'done', node: n2, incarnation, view: { term: 1, number } }, 0));
    expect([done(2, 2), done(1, 3), done(2, 3)]).toEqual([[], [], ['settled']]);
  });

  test('everyone dies: the ring is empty, whoever comes back starts afresh with a higher number', () => {
    const membership = started();
    for (const node of [n1, n2, n3]) membership.step(killed(node), 10);
    expect(membership.view?.ring).toEqual([]);
    membership.step(ready(n1, 2), 20);
    expect(told(membership.step({ kind: 'tick' }, 20 + firstViewWaitMs))).toEqual(['n1']);
    expect(membership.view?.number).toBe(5);
  });

  test('settled: told once per view, not whole while a wanted node is missing', () => {
    const membership = started();
    expect(told(reportAll(membership))).toEqual(['settled']);
    expect(reportAll(membership)).toEqual([]);
    membership.step(killed(n2), 0);
    expect(told(reportAll(membership))).toEqual(['settled, not whole']);
  });
});
