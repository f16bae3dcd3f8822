import { nodeIdAt, type View } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { greetMs, type OrphanProcess, proofMs, type ReattachmentEffect, ReattachmentMachine } from './reattachment.ts';

const viewOf = (number: number, more: Partial<View> = {}): View => {
  const ring = [nodeIdAt(1), nodeIdAt(2), nodeIdAt(3)];
  const members = Object.fromEntries(ring.map((id) => [id, { id, incarnation: 1 }]));
  return {
    term: 3,
    number,
    ring,
    leaving: [],
    members,
    copies: 2,
    keyId: 7,
    hashVersion: 1,
    ...more,
  };
};
const newest = viewOf(5);

const worker = (index: number, incarnation = 1): OrphanProcess => ({ role: 'worker', name: `n${index}`, incarnation });
const balancer = (index: number): OrphanProcess => ({ role: 'balancer', name: `b${index}`, incarnation: 1 });
const all = [worker(1), worker(2), worker(3), balancer(1)];

const begin = (processes: readonly OrphanProcess[] = all, view: View | null = newest, nowMs = 0) =>
  new ReattachmentMachine({ term: 4, newest: view, processes }, nowMs);

const greet = (left: OrphanProcess, view: View | null = newest) =>
  ({
    kind: 'greeted',
    name: left.name,
    incarnation: left.incarnation,
    view,
  }) as const;
const died = ({ name, incarnation }: OrphanProcess) => ({ kind: 'died', name, incarnation }) as const;

/** `begin 4 after 3.5 without n2`, `kill n3.1`, `learned 3.6`. */
const said = (effects: readonly ReattachmentEffect[]) =>
  effects.map((effect) => {
    if (effect.kind === 'kill') return `kill ${effect.name}.${effect.incarnation}`;
    if (effect.kind === 'learned') return `learned ${effect.view.term}.${effect.view.number}`;
    const after = effect.inherited === null ? 'nothing' : `${effect.inherited.term}.${effect.inherited.number}`;
    return `begin ${effect.term} after ${after} without ${effect.dead.map(({ id }) => id).join() || 'nobody'}`;
  });

/** Reconnects these processes, then advances the clock. */
function after(reattachment: ReattachmentMachine, greeting: readonly OrphanProcess[]) {
  for (const left of greeting) expect(reattachment.step(greet(left, newest), 10)).toEqual([]);
  expect(reattachment.step({ kind: 'tick' }, greetMs - 1)).toEqual([]);
  return said(reattachment.step({ kind: 'tick' }, greetMs));
}

describe('a reattachment', () => {
  test('begins at once under the next term when all processes reconnect', () => {
    const reattachment = begin();
    for (const left of all.slice(0, 3)) expect(reattachment.step(greet(left), 10)).toEqual([]);
    expect(said(reattachment.step(greet(balancer(1)), 20))).toEqual(['begin 4 after 3.5 without nobody']);
    expect(reattachment.step(died(worker(1)), 30)).toEqual([]);
  });

  test('does not wait for a member that has died', () => {
    const reattachment = begin([worker(1), worker(3)]);
    reattachment.step(greet(worker(1)), 5);
    expect(said(reattachment.step(greet(worker(3)), 6))).toEqual(['begin 4 after 3.5 without n2']);
  });

  test('counts a member as dead if only a later incarnation runs', () => {
    const reattachment = begin([worker(1), worker(2, 2), worker(3)]);
    for (const left of [worker(1), worker(3)]) reattachment.step(greet(left), 5);
    expect(said(reattachment.step(greet(worker(2, 2), null), 6))).toEqual(['begin 4 after 3.5 without n2']);
  });

  test('keeps a silent member, because its app may be busy', () => {
    expect(after(begin(), [worker(1), worker(2), balancer(1)])).toEqual(['begin 4 after 3.5 without nobody']);
  });

  test('waits a limited time for the death of a killed process', () => {
    const [proven, unproven] = [begin([...all, worker(4)]), begin([...all, worker(4)])];
    for (const reattachment of [proven, unproven]) after(reattachment, all);
    expect(said(proven.step(died(worker(4)), greetMs + 2))).toEqual(['begin 4 after 3.5 without nobody']);
    expect(unproven.step({ kind: 'tick' }, greetMs + proofMs - 1)).toEqual([]);
    expect(said(unproven.step({ kind: 'tick' }, greetMs + proofMs))).toEqual(['begin 4 after 3.5 without nobody']);
  });

  test('kills nobody when two members are silent together', () => {
    expect(after(begin(), [worker(1), balancer(1)])).toEqual(['begin 4 after 3.5 without nobody']);
    expect(after(begin(), [])).toEqual(['begin 4 after 3.5 without nobody']);
  });

  test('kills a silent worker that is no member', () => {
    const reattachment = begin([...all, worker(4)]);
    expect(after(reattachment, all)).toEqual(['kill n4.1']);
  });

  test('kills a silent balancer only while another one holds the port', () => {
    const two = begin([worker(1), worker(2), worker(3), balancer(1), balancer(2)]);
    expect(after(two, [worker(1), worker(2), worker(3), balancer(2)])).toEqual(['kill b1.1']);
    expect(after(begin(), [worker(1), worker(2), worker(3)])).toEqual(['begin 4 after 3.5 without nobody']);
  });

  test("inherits a worker's view that is not on disk", () => {
    const reattachment = begin([worker(1), worker(2)]);
    const { n3: _, ...members } = newest.members;
    const later = viewOf(6, { ring: [nodeIdAt(1), nodeIdAt(2)], members });
    expect(said(reattachment.step(greet(worker(1), later), 5))).toEqual(['learned 3.6']);
    expect(said(reattachment.step(greet(worker(2)), 6))).toEqual(['begin 4 after 3.6 without nobody']);
  });

  test("takes the workers' newest view and a higher term if the disk has none", () => {
    const reattachment = new ReattachmentMachine({ term: 1, newest: null, processes: [worker(1), worker(2)] }, 0);
    expect(said(reattachment.step(greet(worker(1), viewOf(4)), 5))).toEqual(['learned 3.4']);
    expect(said(reattachment.step(greet(worker(2), newest), 6))).toEqual([
      'learned 3.5',
      'begin 4 after 3.5 without n3',
    ]);
  });

  test('begins without a view if nobody has seen one', () => {
    const reattachment = begin([worker(1)], null);
    expect(said(reattachment.step(greet(worker(1), null), 5))).toEqual(['begin 4 after nothing without nobody']);
  });
});

test('spares the only worker, which may be silent because it migrates data', () => {
  const reattachment = begin([worker(1, 2), balancer(1)]);
  reattachment.step(greet(balancer(1)), 0);
  expect(said(reattachment.step({ kind: 'tick' }, greetMs))).toEqual(['begin 4 after 3.5 without n1,n2,n3']);
});
