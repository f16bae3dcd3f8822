import type { JobStatus, NodeStatus, Status } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { deathOf, nodeOf, poolOf, snapshotOf, upstreamOf } from '../../testing/snapshots.ts';
import { explainOutage, summarize } from './summary.ts';

const dead = nodeOf('n1', { health: 'dead', reason: 'exit 1' });
const second = nodeOf('n2');
const abandonedRestart = 'the restart has stopped at n1: n1 does not start: SyntaxError';
const failed = (id: string, more: Partial<JobStatus> = {}) =>
  ({ id, schedule: '@daily', failure: 'why', ...more }) as JobStatus;

test.each<[string, Partial<Status>, boolean, string]>([
  ['a drained node', { nodes: [{ ...dead, mode: 'drain' }, second] }, false, 'Sessions survive a crash'],
  ['an app without sessions', { appSessions: null }, false, 'All nodes in service are up'],
  ['one node without sessions', { nodes: [second], appSessions: null }, false, 'The node is up'],
  ['a paused node', { nodes: [nodeOf('n1', { paused: true }), second] }, true, 'n1 is paused'],
  ['a stop', { nodes: [dead], stopping: true }, true, 'The cluster is stopping'],
  ['no balancer', { balancers: [] }, true, 'Nothing is served: no balancer is up'],
  [
    'sessions that are not kept',
    { appSessions: { keptIn: 'memory', warning: 'why' } },
    true,
    "The app's own sessions end with their node",
  ],
  ['a rolling restart', { nodes: [dead, second], restarts: ['n1', 'n2'] }, false, 'Restarting n1, then 1 more node'],
  ['an overdue run', { jobs: [failed('j1', { isOverdue: true })] }, true, 'The job j1 is overdue'],
  [
    'two jobs',
    { jobs: [failed('j1', { schedule: null }), failed('j2')] },
    true,
    'The job j1 keeps failing · The job j2 has failed',
  ],
  [
    'many jobs',
    { jobs: ['a', 'b', 'c', 'd'].map((id) => failed(id)) },
    true,
    'The job a has failed · The job b has failed · 2 more problems',
  ],
  ['requests that fail', { recentRequests: { failingForMs: 0 } }, true, 'Most requests are failing'],
  ['a restart that has stopped, whose node serves again', { abandonedRestart }, false, 'Sessions survive a crash'],
  [
    'a dead node and a failed job after such a restart',
    { abandonedRestart, nodes: [nodeOf('n1'), { ...dead, id: 'n2' }], jobs: [failed('j1')] },
    true,
    '1 of 2 nodes down · The job j1 has failed',
  ],
  ['a site of only files', { nodes: [], pools: [] }, false, 'The files are being served'],
  ['a failed backup', { backup: { outcome: 'incomplete', isOverdue: true } }, true, 'The last backup is incomplete'],
  [
    'an old backup',
    { backup: { outcome: 'complete', isOverdue: true } },
    true,
    'The last backup is older than two days',
  ],
  ['a crashed node', { nodes: [dead, nodeOf('n2')] }, true, '1 of 2 nodes down'],
  [
    'a drained upstream is stopped',
    { nodes: [], pools: [poolOf([upstreamOf('a', { health: 'down', mode: 'off' }), upstreamOf('b')])] },
    false,
    'All upstreams in service are up',
  ],
  [
    'an upstream is down beside an app',
    { pools: [poolOf([upstreamOf('a', { health: 'down' }), upstreamOf('b')])] },
    true,
    '1 of 2 upstreams failing',
  ],
])('warns in the summary only of a fault: %s', (_, changes, isProblem, text) => {
  expect(summarize({ ...snapshotOf([nodeOf('n1'), second]).status, ...changes })).toEqual({ isProblem, text });
});

test.each<[Partial<NodeStatus>, RegExp]>([
  [{ paused: true }, /^n1 is paused$/],
  [{ health: 'starting', incarnation: 2 }, /^n1 is starting$/],
  [{ health: 'dead' }, /^n1 is kept down until \d\d:/],
  [{ health: 'dead', incarnation: 2 }, /^n1 is starting$/],
  [{ health: 'dead', incarnation: 2, givenUp: true }, /given up/],
])('says that nothing is served, and why, while the only node is %o', (changes, why) => {
  const status = { ...snapshotOf([nodeOf('n1', changes)]).status, lastDeaths: [deathOf('n1', { downMs: 30_000 })] };
  expect(summarize(status)).toEqual({ isProblem: true, text: 'Nothing is served' });
  expect(explainOutage(status)).toMatch(why);
  expect(explainOutage({ ...status, stopping: true })).toBeNull();
});
