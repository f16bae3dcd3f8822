import type { NodeStatus, Status, UpstreamStatus } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { formatTop } from './frame.ts';

const node = (id: string, more: Partial<NodeStatus> = {}): NodeStatus => ({
  id,
  pid: 7,
  incarnation: 1,
  health: 'alive',
  mode: 'ready',
  leaving: false,
  paused: false,
  version: 'v1',
  sessions: { primary: 10, buddy: 5 },
  inFlight: 2,
  bytes: 9,
  memoryBytes: 2 ** 26,
  ...{
    restarts: 0,
    uptimeMs: 1_000,
    cpu: 0,
    sessionShare: 0.1,
    starts: 1,
    ports: [],
    reason: null,
    givenUp: false,
    ...more,
  },
});

const status = (nodes: readonly NodeStatus[]): Status =>
  ({
    ...{
      view: { term: 1, number: 4 },
      url: 'http://127.0.0.1:8080',
      settled: true,
      pools: [],
      lastDeaths: [],
    },
    ...{
      supervisor: { pid: 1, uptimeMs: 200_000 },
      balancers: [{ id: 'b1', pid: 2, incarnation: 1, health: 'alive' }],
    },
    nodes,
  }) as unknown as Status;

const plain = (_: unknown, text: string): string => text;
const state = (nodes: readonly NodeStatus[]) => ({
  status: status(nodes),
  chosen: 'n2',
  notice: null,
  happenings: Array.from({ length: 50 }, (_, at) => ({
    id: at,
    at: at * 1_000,
    kind: 'view' as const,
    node: null,
    text: `event ${at}`,
  })),
  figures: {
    n2: {
      requestsPerSecond: 41.7,
      clientErrorsPerSecond: 0,
      errorsPerSecond: 0,
      latencyMs: null,
      cpu: 0.5,
      loopLagMs: 1,
      memoryBytes: 2 ** 26,
    },
  },
});

test('shows the nodes, the selected one, the newest events and the keys', () => {
  const lines = formatTop(state([node('n1'), node('n2', { health: 'suspect', paused: true })]), 100, 24, plain);
  expect(lines).toHaveLength(24);
  expect(lines[0]).toBe('limpet  http://127.0.0.1:8080  ·  20 sessions  ·  settled');
  expect(lines[5]).toBe(
    ` ▸ n2    suspect   paused          10       5     42        -   50 %   64 MiB  ${'█'.repeat(20)}`,
  );
  expect(lines.join('\n')).toContain('event 49');
  expect(lines.join('\n')).not.toContain('event 9\n');
  expect(lines.at(-1)).toContain('k kill');
});

test('never has more lines than rows, or a line wider than the terminal', () => {
  const many = Array.from({ length: 30 }, (_, at) => node(`n${at + 1}`));
  for (const [columns, rows] of [
    [20, 3],
    [41, 8],
    [80, 24],
    [300, 90],
  ] as const) {
    const lines = formatTop(state(many), columns, rows, plain);
    expect(lines.length).toBe(rows);
    for (const line of lines) expect([...line].length).toBeLessThanOrEqual(columns);
  }
});

test('shows the table of upstreams for a cluster without nodes', () => {
  const requests = { served: 9, errors: 0, refused: 0, broken: 0, late: 0 };
  const upstream: UpstreamStatus = {
    ...{
      name: 'n1',
      url: 'http://a:80',
      version: 'main',
      addresses: ['10.0.0.1:80'],
      health: 'up',
      mode: 'serve',
      warmth: 1,
    },
    weight: 1,
    inFlight: 0,
    requestsMax: null,
    users: 3,
    requests,
    moved: 0,
    reason: null,
    drain: null,
    backup: false,
    latencyMs: null,
    lastFailure: null,
    statusClasses: { '1xx': 0, '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 },
  };
  const pools = [{ name: 'shop', hosts: [], paths: [], versions: [], upstreams: [upstream] }];
  const alone = state([]);
  const lines = formatTop({ ...alone, status: { ...alone.status, pools } }, 100, 24, plain);
  expect(lines[0]).toBe('limpet  http://127.0.0.1:8080');
  expect(lines.slice(3, 6).map((line) => line.slice(0, 20))).toEqual([
    'pool shop · any host',
    'upstream  health  mo',
    'n1        up      se',
  ]);
});

test('escapes control sequences and line ends in an event', () => {
  const [happening] = state([]).happenings;
  const happenings = [{ ...happening, text: 'n1 died: \x1b[2J\nn9 forged' }] as ReturnType<typeof state>['happenings'];
  const lines = formatTop({ ...state([node('n1')]), happenings }, 100, 24, plain);
  expect(lines.join('')).toContain('n1 died: \\u001b[2J\\u000an9 forged');
});

test('shows memory, the quit key and the end of a long prompt in 60 columns', () => {
  const narrow = state([node('n2')]);
  expect(formatTop(narrow, 60, 24, plain).join()).toMatch(/64 MiB.*q quit$/);
  expect(formatTop({ ...narrow, notice: `${'word '.repeat(15)}y / n` }, 60, 24, plain).at(-1)).toContain('y / n');
});
