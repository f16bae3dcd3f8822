import { expect, test } from 'vitest';
import { nodeOf, pair, snapshotOf, versionOf } from '../../testing/snapshots.ts';
import { previewAction, previewScale } from './preview.ts';

const three = [nodeOf('n1'), nodeOf('n2', { sessions: { primary: 151, buddy: 40 } }), nodeOf('n10')];
const pairs = [pair('n2', 'n10', 50), pair('n2', 'n1', 101), pair('n1', 'n2', 30)];

test('lists the buddies of a node to be killed in order, with how many sessions each takes', () => {
  const { title, says, warning } = previewAction('kill', 'n2', snapshotOf(three, { pairs }));
  expect(title).toBe('Kill n2?');
  expect(says[0]).toBe('n2 serves 151 sessions. n1 and n10 take over about 101 and 50 of them.');
  expect(warning).toBeNull();
});

test('says how much a kill would lose', () => {
  const one = snapshotOf([nodeOf('n1', { sessions: { primary: 1, buddy: 0 } })]);
  const warningWith = (store: string, copies: number) =>
    previewAction('kill', 'n1', { ...one, status: { ...one.status, store, copies } }).warning;
  expect(warningWith('memory', 1)).toBe('1 session would be lost: there is no buddy.');
  expect(warningWith('buddy', 2)).toBe('It is the only node that serves.');
  expect(warningWith('sealed', 1)).toBe('It is the only node that serves.');
  expect(previewAction('drain', 'n1', snapshotOf([nodeOf('n1')])).warning).toBe('It is the only node that serves.');
});

test('names a survivor that would have no headroom', () => {
  const load = (cpu: number) => ({ cpu, sessions: 1, bytes: 1 });
  const headroom = [{ dies: 'n2', survivors: { n1: load(0.92), n10: load(0.4) }, worst: 0.92 }];
  const full = previewAction('drain', 'n2', snapshotOf(three, { pairs, headroom }));
  expect(full.warning).toBe('n1 would then need 92 % of its processor core.');
});

test('says how many nodes a scaling starts, and how many sessions each then has', () => {
  const snapshot = snapshotOf([nodeOf('n1'), nodeOf('n2')]);
  expect(previewScale(4, snapshot).says[0]).toContain('2 nodes will start');
  expect(previewScale(4, snapshot).says[0]).toContain('about 15 sessions on each node');
  expect(previewScale(1, snapshot).warning).toContain('wait for the next process');
});

test('says where the sessions are when a node without a buddy is killed', () => {
  const one = snapshotOf([nodeOf('n1')]);
  expect(previewAction('kill', 'n1', one).says[0]).toContain('reads them from the session log');
  expect(previewAction('kill', 'n1', { ...one, status: { ...one.status, store: 'sealed' } }).says[0]).toContain(
    'encrypted cookie',
  );
});

test('counts only the nodes of the main version when scaling during a canary', () => {
  const snapshot = snapshotOf(three);
  const versions = [versionOf('v1', ['n1', 'n2']), versionOf('v2', ['n10'], { share: 5 })];
  expect(previewScale(3, { ...snapshot, status: { ...snapshot.status, versions } }).says[0]).toContain(
    '1 node will start',
  );
});
