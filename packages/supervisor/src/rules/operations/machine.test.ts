import { catchUpMs, nodeIdAt, verdicts } from '@limpet/core';
import { describe, expect, test } from 'vitest';
import { facts, launched, settings, start, times, version } from '../../../testing/operations.ts';
import { initialDesiredState } from '../../base/desired-state.ts';
import { ownReason } from '../../base/events.ts';
import type { OperationEvent } from './events.ts';
import { OperationMachine } from './machine.ts';

describe('the restart after a death', () => {
  test.each([
    ['waits while busy nodes take the users over', 2, 1_000, true],
    ['does not wait on a quiet site', 2, 5, false],
    ['does not wait if no other node serves', 1, 1_000, false],
  ])('%s', (_, nodes, requests, waits) => {
    const { machine, state, step } = start(nodes);
    const worker = state.slotOf('n1').worker ?? expect.unreachable();
    const death = { node: nodeIdAt(1), incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
    step({ kind: 'traffic', requests });
    step({ kind: 'exited', worker, death });
    step({ kind: 'ended', worker, why: ownReason('it has ended'), isKilled: true, downMs: 0 });
    const starts = [catchUpMs - 1, catchUpMs].map((nowMs) => launched(machine.step({ kind: 'due' }, nowMs, facts)));
    expect(starts).toEqual(waits ? [[], ['n1']] : [['n1'], []]);
  });
});

describe('a deploy of a single node', () => {
  test.each([
    ['begins with a trial in the same folder', 'app.js', false, 'trial'],
    ['has no trial if the operator says so', 'app.js', true, 'stop'],
    ['has no trial between separate folders, also with an environment file', null, false, 'stop'],
  ])('%s', (_, sharedFile, skipsTrial, stage) => {
    const machine = new OperationMachine(settings, initialDesiredState(1, null));
    const main = machine.state.desired.main;
    machine.state.desired.change({ versions: [{ ...main, program: { ...version.program, envFiles: ['.env'] } }] });
    const times = { overMs: 1_000, isOverDefault: true, keepMs: 0, skipsTrial };
    const given = sharedFile === null ? facts : { ...facts, fileOf: () => sharedFile };
    machine.step({ kind: 'start' }, 0, given);
    machine.step({ kind: 'deploy', version, times }, 0, given);
    expect(machine.state.desired.now.rollout).toMatchObject({ kind: 'stop-first', stage });
  });
});

describe('scale', () => {
  test('removes a drained node before one that serves', () => {
    const { state, step, settle } = start(3);
    step({ kind: 'drain', node: 'n1' });
    settle();
    const left = [2, 1].map((count) => {
      step({ kind: 'scale', count });
      return state.desired.main.nodes;
    });
    expect(left).toEqual([['n2', 'n3'], ['n2']]);
  });

  test.each([0, 60_000])('is refused while a deploy replaces the nodes, with --keep-old %i', (keepMs) => {
    const { state, step } = start(2);
    step({ kind: 'deploy', version, times: { overMs: 1_000, isOverDefault: true, keepMs } });
    expect(step({ kind: 'scale', count: 4 })).toMatchObject([
      { error: { message: expect.stringContaining('a deploy is replacing v1') } },
    ]);
    expect(state.desired.main.nodes).toEqual(['n1', 'n2']);
  });

  test('starts no more workers at a time than the settings allow', () => {
    const { step, ready } = start(1);
    expect(launched(step({ kind: 'scale', count: 5 }))).toEqual(['n2', 'n3']);
    expect(['n3', 'n2', 'n4'].map((node) => launched(ready(node)))).toEqual([['n4'], ['n5'], []]);
  });

  test("does not take the name of another version's node that is still ending", () => {
    const { state, step, ready, settle } = start(2);
    step({ kind: 'canary', version, share: 100 });
    ready('n3');
    step({ kind: 'recall', version: 'v2' });
    settle();
    expect([state.desired.versionNamed('v2').nodes, state.slotOf('n3').worker?.leaving]).toEqual([[], true]);
    expect(launched(step({ kind: 'scale', count: 3 }))).toEqual(['n4']);
  });
});

describe('a command whose node another one takes away', () => {
  test('says that the node of a restart is removed', () => {
    const { step, status } = start(2);
    step({ kind: 'restart', node: 'n2', drainMs: null, folder: undefined });
    expect(verdicts.restart('n2').failure(status())).toBeNull();
    step({ kind: 'scale', count: 1 });
    expect(verdicts.restart('n2').failure(status())).toBe('another command has removed n2');
  });

  test('rolls a deploy back', () => {
    const { step, settle, status } = start(1);
    step({ kind: 'deploy', version, times: { overMs: 1_000, isOverDefault: false, keepMs: 0 } });
    step({ kind: 'drain', node: 'n2' });
    settle();
    expect(status().lastRecall).toEqual({ version: 'v2', why: 'its nodes are drained', at: 0 });
  });
});

test('drops a weight that is taken back while it waits for its view', () => {
  const { state, step, ready, settle } = start(1);
  step({ kind: 'scale', count: 2 });
  ready('n2');
  for (const weight of [2, 1]) step({ kind: 'weigh', node: 'n1', weight });
  settle();
  expect(state.view?.homing?.weights ?? {}).toEqual({});
});

test("keeps a kept version beyond its time while the main version's nodes are drained", () => {
  const { state, step, ready, settle } = start(1);
  step({ kind: 'deploy', version, times: { overMs: 0, isOverDefault: false, keepMs: 1 } });
  ready('n2');
  settle();
  step({ kind: 'drain', node: 'n2' });
  const { desired } = state;
  desired.change({
    versions: desired.versionsWith({ ...desired.versionNamed('v1'), kept: { untilMs: 0, versionSlots: [] } }),
  });
  settle();
  expect([desired.main.name, state.ring]).toEqual(['v2', [nodeIdAt(1)]]);
});

describe.each([
  ['a deploy of several nodes', 0],
  ['a deploy with --keep-old', 500],
])('%s', (_, keepMs) => {
  /** Its new nodes are starting. `watch` makes them ready, and lets all of `--over` but a millisecond pass. */
  function deploy() {
    const cluster = start(2);
    const times = { overMs: 1_000, isOverDefault: false, keepMs };
    cluster.step({ kind: 'deploy', version: { ...version, nodes: 2 }, times });
    function watch(): void {
      for (const node of ['n3', 'n4']) cluster.ready(node);
      cluster.settle();
      cluster.machine.step({ kind: 'tick' }, 0, { ...facts, epochMs: 999 });
      cluster.settle();
      expect(cluster.state.desired.now.versions.map(({ nodes }) => nodes.join())).toEqual(['n3,n4', 'n1,n2']);
    }
    const outcome = () => [cluster.state.desired.main.name, cluster.status().lastRecall?.why];
    return { ...cluster, watch, outcome };
  }

  test.each(['rollback', 'recall'] as const)('is taken back by %s, before and during the watch', (kind) => {
    for (const isWatched of [false, true]) {
      const { step, watch, outcome } = deploy();
      if (isWatched) watch();
      step({ kind, version: 'v2' });
      expect(outcome()).toEqual(['v1', 'as requested']);
    }
  });

  test('is watched beyond its time while its first moment needs that', () => {
    const { machine, state, watch } = deploy();
    watch();
    const before = state.desired.now;
    machine.step({ kind: 'tick' }, 20_000, {
      ...facts,
      epochMs: 1_000,
      judge: { verdictOf: (_version, _replaced, checkpoint) => ({ kind: checkpoint === 'end' ? 'wait' : 'pass' }) },
    });
    expect(state.desired.now).toEqual(before);
    machine.step({ kind: 'tick' }, 20_000, { ...facts, epochMs: 1_000 });
    expect(state.desired.now).not.toEqual(before);
  });

  test('is rolled back if its nodes crash during the watch', () => {
    const { state, step, watch, outcome } = deploy();
    watch();
    state.crashes = 3;
    step({ kind: 'tick' });
    expect(outcome()).toEqual(['v1', 'its nodes have crashed 3 times']);
  });
});

const inSteps = { overMs: 1_000, isOverDefault: false, keepMs: 0 };

describe('the version to which a rollback goes', () => {
  test('is told to cancel the closes of its sockets', () => {
    const { machine, step, ready, settle } = start(2);
    step({ kind: 'deploy', version, times: inSteps });
    ready('n3');
    settle();
    machine.step({ kind: 'tick' }, 0, { ...facts, epochMs: 999 });
    settle();
    expect(step({ kind: 'rollback' })).toContainEqual({ kind: 'serve', nodes: ['n1', 'n2'] });
  });

  test('is awaited no longer when a later deploy has replaced it', () => {
    const { step, ready, settle, status } = start(1);
    const times = { ...inSteps, overMs: 0, keepMs: 60_000 };
    step({ kind: 'deploy', version, times });
    ready('n2');
    settle();
    step({ kind: 'rollback' });
    const verdict = verdicts.rollback('v1');
    expect(verdict.failure(status())).toBeNull();
    step({ kind: 'stood-by' });
    expect(verdict.failure(status())).toBeNull();
    step({ kind: 'deploy', version, times });
    ready('n3');
    settle();
    expect(verdict.failure(status())).toBe('another command has made v3 the main version');
  });

  test('keeps its last node when the operator drains that', () => {
    const { step, failToStart } = start(1);
    step({ kind: 'deploy', version, times: inSteps });
    failToStart('n2');
    step({ kind: 'tick' });
    expect(step({ kind: 'drain', node: 'n1' })).toMatchObject([
      { kind: 'refused', error: { code: 'LIMPET_LAST_NODE' } },
    ]);
  });

  test('gets a node back if all were drained before, so that the rollback ends', () => {
    const { state, step, ready, settle, end } = start(1);
    step({ kind: 'canary', version, share: 100 });
    ready('n2');
    step({ kind: 'drain', node: 'n1' });
    settle();
    end('n1');
    expect(launched(step({ kind: 'recall', version: 'v2' }))).toEqual(['n1']);
    ready('n1');
    settle();
    end('n2');
    settle();
    expect([state.desired.now.rollout, state.ring]).toEqual([null, ['n1']]);
  });
});

test('publishes the rules that were waiting for their view when the only node was restarted', () => {
  const { state, step, ready, settle, end } = start(1);
  for (const weight of [2, 3]) step({ kind: 'weigh', node: 'n1', weight });
  expect(state.view?.homing?.weights).toEqual({ n1: 2 });
  step({ kind: 'restart', node: 'n1', drainMs: null, folder: undefined });
  step({ kind: 'term-reserved', worker: state.slotOf('n1').worker ?? expect.unreachable(), drainMs: 0, term: 2 });
  end('n1');
  step({ kind: 'term-ended' });
  ready('n1');
  settle();
  expect(state.view).toMatchObject({ term: 2, homing: { weights: { n1: 3 } } });
});

test('goes on with the drain of a node that was the last to serve when a new supervisor began', () => {
  const before = start(2);
  const inherited = before.state.view;
  const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
  const machine = new OperationMachine(settings, { ...before.state.desired.now, drained: [n1] });
  const step = (event: OperationEvent) => machine.step(event, 0, { ...facts, lastIncarnationOf: () => 1 });
  step({ kind: 'begin', term: 2, inherited });
  step({ kind: 'inherit', node: n1, incarnation: 1, member: inherited?.members[n1] ?? null });
  step({ kind: 'inherited', dead: [{ node: n2, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null }] });
  step({ kind: 'resume' });
  step({ kind: 'start' });
  step({ kind: 'ready', worker: machine.state.slotOf(n2).worker ?? expect.unreachable() });
  const view = machine.state.view ?? expect.unreachable();
  for (const { id: node, incarnation } of Object.values(view.members)) step({ kind: 'done', node, incarnation, view });
  step({ kind: 'tick' });
  expect(machine.state.ring).toEqual([n2]);
});

test('goes on trying a node of the main version when the only other one is drained', () => {
  const { state, step, failToStart } = start(1);
  step({ kind: 'scale', count: 2 });
  failToStart('n2');
  const worker = state.slotOf('n1').worker ?? expect.unreachable();
  const death = { node: nodeIdAt(1), incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
  step({ kind: 'exited', worker, death });
  step({ kind: 'ended', worker, why: ownReason('it was killed'), isKilled: false, downMs: 0 });
  expect(launched(step({ kind: 'tick' }))).toEqual([]);
  step({ kind: 'drain', node: 'n1' });
  expect(launched(step({ kind: 'tick' }))).toEqual(['n2']);
});

test('has the old worker of a changeover stand by again if the supervisor has died just before its view', () => {
  const before = start(1);
  const inherited = before.state.view;
  const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
  before.step({ kind: 'deploy', version, times: { ...inSteps, overMs: 0 } });
  before.ready('n2');
  before.step({ kind: 'tick' });
  before.step({ kind: 'stood-by' });
  const machine = new OperationMachine(settings, before.state.desired.now);
  const step = (event: OperationEvent) => machine.step(event, 0, facts);
  step({ kind: 'begin', term: 2, inherited });
  step({ kind: 'inherit', node: n1, incarnation: 1, member: inherited?.members[n1] ?? null });
  step({ kind: 'inherit', node: n2, incarnation: 1, member: null });
  step({ kind: 'inherited', dead: [] });
  step({ kind: 'resume' });
  step({ kind: 'start' });
  step({ kind: 'ready', worker: machine.state.slotOf(n2).worker ?? expect.unreachable() });
  expect(step({ kind: 'tick' })).toContainEqual(expect.objectContaining({ kind: 'stand-by', nodes: [n1] }));
  step({ kind: 'stood-by' });
  expect(machine.state.view).toMatchObject({ ring: [n2], leaving: [n1] });
});

test('has the old worker of a changeover stand by if it has joined the ring only after the standby began', () => {
  const { state, step, ready, end } = start(1);
  step({ kind: 'restart', node: 'n1', drainMs: null, folder: undefined });
  step({ kind: 'term-reserved', worker: state.slotOf('n1').worker ?? expect.unreachable(), drainMs: 0, term: 2 });
  step({ kind: 'deploy', version, times: { ...inSteps, overMs: 0 } });
  end('n1');
  step({ kind: 'term-ended' });
  ready('n2');
  expect(step({ kind: 'tick' })).toContainEqual(expect.objectContaining({ kind: 'stand-by', nodes: [] }));
  ready('n1');
  step({ kind: 'stood-by' });
  expect(state.ring).toEqual(['n1']);
  expect(step({ kind: 'tick' })).toContainEqual(expect.objectContaining({ kind: 'stand-by', nodes: ['n1'] }));
  step({ kind: 'stood-by' });
  expect(state.view).toMatchObject({ ring: ['n2'], leaving: ['n1'] });
});

test('does not end a changeover before the new version is in the ring', () => {
  const { machine, state, step, ready, settle } = start(1);
  const kill = (node: string): void => {
    const worker = state.slotOf(node).worker ?? expect.unreachable();
    const death = { node: worker.slot.id, incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
    step({ kind: 'exited', worker, death });
    step({ kind: 'ended', worker, why: ownReason('it was killed'), isKilled: false, downMs: 0 });
  };
  step({ kind: 'canary', version, share: 5 });
  step({ kind: 'deploy', version, times: { ...inSteps, overMs: 0 } });
  kill('n1');
  ready('n3');
  step({ kind: 'tick' });
  // The first view still waits for the canary.
  step({ kind: 'stood-by' });
  kill('n3');
  ready('n2');
  machine.step({ kind: 'tick' }, 60_000, facts);
  settle();
  expect([state.ring, state.desired.now.rollout?.part]).toEqual([['n2'], 1]);
  machine.step({ kind: 'due' }, 60_000, { ...facts, lastIncarnationOf: () => 1 });
  ready('n3');
  settle();
  expect(state.desired.now.rollout).toBeNull();
});

test('lets a node join whose restart an earlier supervisor began before a changeover', () => {
  const before = start(1);
  const [n1, n2] = [nodeIdAt(1), nodeIdAt(2)];
  before.step({ kind: 'canary', version, share: 5 });
  before.ready(n2);
  before.settle();
  before.step({ kind: 'restart', node: n2, drainMs: null, folder: undefined });
  before.step({ kind: 'deploy', version, times: { ...inSteps, overMs: 0 } });
  const inherited = before.state.view ?? expect.unreachable();
  expect(inherited.leaving).toEqual([n2]);
  const machine = new OperationMachine(settings, before.state.desired.now);
  const step = (event: OperationEvent) => machine.step(event, 0, { ...facts, lastIncarnationOf: () => 1 });
  const workerOfN2 = () => machine.state.slotOf(n2).worker ?? expect.unreachable();
  step({ kind: 'begin', term: 2, inherited });
  for (const node of [n1, n2]) step({ kind: 'inherit', node, incarnation: 1, member: inherited.members[node] ?? null });
  step({ kind: 'inherited', dead: [] });
  step({ kind: 'resume' });
  const view = machine.state.view ?? expect.unreachable();
  for (const node of [n1, n2]) step({ kind: 'done', node, incarnation: 1, view });
  step({ kind: 'exited', worker: workerOfN2(), death: null });
  step({ kind: 'ended', worker: workerOfN2(), why: ownReason('it has ended'), isKilled: false, downMs: 0 });
  step({ kind: 'ready', worker: workerOfN2() });
  expect(workerOfN2()).toMatchObject({ incarnation: 2, leaving: false });
});

test('goes on with a restart after a drain of its node has been refused', () => {
  const { machine, state, step, ready, settle } = start(2);
  // The view of the weight has not settled, so the restart has to wait.
  step({ kind: 'weigh', node: 'n1', weight: 2 });
  step({ kind: 'restart', node: 'n1', drainMs: null, folder: undefined });
  const worker = state.slotOf('n2').worker ?? expect.unreachable();
  const death = { node: nodeIdAt(2), incarnation: 1, cause: 'killed', how: 'SIGKILL', running: null } as const;
  step({ kind: 'exited', worker, death });
  step({ kind: 'ended', worker, why: ownReason('it was killed'), isKilled: false, downMs: 0 });
  expect(step({ kind: 'drain', node: 'n1' })).toMatchObject([{ kind: 'refused' }]);
  machine.step({ kind: 'due' }, 5_000, { ...facts, lastIncarnationOf: () => 1 });
  ready('n2');
  settle();
  expect(state.slotOf('n1').worker?.leaving).toBe(true);
});

describe('a worker whose drain still waits when the other node is removed', () => {
  /** The view of the weight has not settled, so each drain has to wait. */
  function startUnsettled() {
    const cluster = start(2);
    cluster.step({ kind: 'weigh', node: 'n1', weight: 2 });
    return { ...cluster, worker: cluster.state.slotOf('n1').worker ?? expect.unreachable() };
  }

  test('is restarted as the only node', () => {
    const { step, settle, end, worker } = startUnsettled();
    step({ kind: 'restart', node: 'n1', drainMs: null, folder: undefined });
    step({ kind: 'scale', count: 1 });
    step({ kind: 'tick' });
    settle();
    expect(end('n2')).toContainEqual(expect.objectContaining({ kind: 'reserve-term', worker }));
  });

  test('is stopped once if its app has closed its server', () => {
    const { step, worker } = startUnsettled();
    step({ kind: 'closed', worker });
    step({ kind: 'scale', count: 1 });
    const effects = [...step({ kind: 'tick' }), ...step({ kind: 'tick' })];
    expect(effects.filter(({ kind }) => kind === 'stop')).toEqual([{ kind: 'stop', worker, drainMs: 1_000 }]);
  });
});

describe('a new version that is not ready in time', () => {
  test('is ended at once on a single node, and the old version starts', () => {
    const { machine, state, step, hang, end } = start(1);
    step({ kind: 'deploy', version, times: { ...inSteps, isOverDefault: true } });
    const worker = state.slotOf('n1').worker ?? expect.unreachable();
    step({ kind: 'term-reserved', worker, drainMs: 0, term: 2 });
    step({ kind: 'term-ended' });
    const [node = ''] = launched(end('n1'));
    expect([hang(node), machine.dueAtMs]).toMatchObject([[{ kind: 'stop', drainMs: 0 }], 1_000]);
    expect(end(node)).toContainEqual(
      expect.objectContaining({ kind: 'launch', version: state.desired.versionNamed('v1') }),
    );
  });

  test('gets its time once more while the old version serves', () => {
    const { machine, step, hang } = start(2);
    step({ kind: 'deploy', version, times: inSteps });
    expect([hang('n3'), machine.dueAtMs]).toMatchObject([
      [{ kind: 'signal', signal: 'SIGTERM' }],
      times.readyTimeoutMs,
    ]);
  });
});

describe('the advice to run one node', () => {
  test('is given when no second worker of the app has ever started, and again when a deploy fails', () => {
    const { state, step, failToStart, status } = start(1);
    step({ kind: 'scale', count: 2 });
    failToStart('n2');
    expect(state.slotOf('n2').reason?.text).toMatch(/^Error: locked\. .* --nodes 1$/);
    step({ kind: 'deploy', version, times: inSteps });
    failToStart('n3');
    step({ kind: 'tick' });
    expect(status().lastRecall?.why).toContain('--nodes 1');
  });

  test('is not given for a broken version of an app that runs in several nodes', () => {
    const { state, step, failToStart } = start(2);
    step({ kind: 'deploy', version, times: inSteps });
    failToStart('n3');
    expect(state.slotOf('n3').reason?.text).toBe('Error: locked');
  });
});

describe('a command that cannot be carried out', () => {
  test.each<[string, OperationEvent]>([
    ['"a b" is not a valid version name', { kind: 'canary', version: { ...version, name: 'a b' }, share: 5 }],
    ['there is a version v2 already', { kind: 'canary', version: { ...version, name: 'v2' }, share: 5 }],
    ['cannot start 254 nodes', { kind: 'canary', version: { ...version, nodes: 254 }, share: 5 }],
    ['the share must be 0 to 40 percent', { kind: 'canary', version, share: 41 }],
    ['there is no version "v9"', { kind: 'recall', version: 'v9' }],
    ['scale needs a whole number from 1 to 255', { kind: 'scale', count: 256 }],
    ['a weight is a number above 0', { kind: 'weigh', node: 'n1', weight: 0 }],
    ['there is no node "n9"', { kind: 'weigh', node: 'n9', weight: 2 }],
  ])('changes nothing, and says: %s', (why, command) => {
    const { state, step, ready, settle } = start(2);
    step({ kind: 'canary', version, share: 60 });
    ready('n3');
    settle();
    const before = structuredClone(state.desired.now);
    expect(step(command)).toMatchObject([{ error: { message: expect.stringContaining(why) } }]);
    expect(state.desired.now).toEqual(before);
  });
});
