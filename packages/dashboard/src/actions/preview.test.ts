import { expect, test } from 'vitest';
import { nodeOf, pair, snapshotOf, versionOf } from '../../testing/snapshots.ts';
import { actionsOf, mayScale, previewAction, previewRollingRestart, previewScale } from './preview.ts';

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
  expect(warningWith('memory', 1)).toBe('1 session would be lost with the process.');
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

test.each([
  ['one node', [nodeOf('n1')]],
  ['two nodes of which one is drained', [nodeOf('n1'), nodeOf('n2', { mode: 'drain', health: 'dead', pid: null })]],
])('offers no drain and speaks of no takeover with %s', (_, nodes) => {
  for (const store of ['buddy', 'memory', 'sealed', 'redis://127.0.0.1']) {
    const snapshot = { ...snapshotOf(nodes), status: { ...snapshotOf(nodes).status, store } };
    const actions = actionsOf(nodeOf('n1'), snapshot.status);
    expect(actions).toEqual(['kill', 'pause', 'restart']);
    const previews = actions.map((action) => previewAction(action, 'n1', snapshot));
    expect(previews[2]?.says[0]).toContain('trial');
    expect(JSON.stringify([...previews, previewRollingRestart(snapshot.status)])).not.toMatch(
      /other|budd|take|(any|every) node|1 nodes/i,
    );
  }
});

test('offers no action during a stop, and no scaling of the nodes that a deploy replaces', () => {
  const { status } = snapshotOf(three);
  expect(actionsOf(nodeOf('n1'), status)).toContain('drain');
  expect(actionsOf(nodeOf('n1'), { ...status, stopping: true })).toEqual([]);
  const rollout = { from: 'v1', to: 'v2', moved: 0 };
  expect([status, { ...status, stopping: true as const }, { ...status, rollout }].map(mayScale)).toEqual([
    true,
    false,
    false,
  ]);
});

test.each([Number.NaN, 0, 2.5, 257])('previews no scaling to %d nodes', (wanted) => {
  expect(previewScale(wanted, snapshotOf(three))).toMatchObject({
    says: ['Enter a whole number from 1 to 256.'],
    request: null,
  });
});
