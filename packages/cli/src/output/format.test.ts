import { formatOutput } from '@limpet/cli-base/terminal/log-entries';
import { ms } from '@limpet/cli-base/terminal/units';
import type { DeathReport } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { formatPause } from '../commands/pause.ts';
import { formatResume } from '../commands/resume.ts';
import { openPrettyLog } from './cluster-log.ts';
import { formatBanner, formatReady, suggestCommands } from './format-banner.ts';
import { formatDeath, formatKill, formatReason } from './format-events.ts';
import { formatStatus } from './format-status.ts';

const facts = {
  version: '0.1.0',
  nodes: 4,
  upstreams: 0,
  balancers: 1,
  store: 'buddy',
  lane: 'auto' as const,
  url: 'http://127.0.0.1:8080',
  redirectUrl: null,
  adminUrl: 'http://127.0.0.1:9090',
  tries: ['npm run kill -- n2 --for 20s', 'npm run load', 'npm run status'],
} as const;

const death: DeathReport = {
  node: 'n2',
  incarnation: 1,
  pid: 4711,
  how: 'SIGKILL',
  cause: 'killed',
  error: null,
  at: 1_700_000_000_000,
  view: { term: 1, number: 8 },
  sessions: 151,
  took: { n4: 50, n1: 52, n3: 49 },
  lost: 0,
  lostIsExact: true,
  detectedMs: 2.31,
  publishedMs: 2.69,
  diskMs: 1.4,
  servedAfterMs: 9,
  copiesAfterMs: 140.4,
  backAfterMs: 610,
  complete: true,
};

test('prints the banner of four nodes', () => {
  expect([...formatBanner(facts), formatReady(912)].join('\n')).toBe(
    `limpet 0.1.0 · 4 nodes · 1 balancer · sessions survive the death of any node
  app    http://127.0.0.1:8080     admin  http://127.0.0.1:9090
  try    npm run kill -- n2 --for 20s   ·   npm run load   ·   npm run status
ready in 0.9 s`,
  );
});

test('warns in the banner of what the app keeps in each process, as it does after the start', () => {
  expect(formatBanner({ ...facts, appMemory: ['lines are lost'] }).at(-1)).toBe('warning: lines are lost');
});

test('prints a link with a token whole, on its own line', () => {
  const lines = formatBanner({ ...facts, adminUrl: 'http://127.0.0.1:9090/#token=abc' });
  expect(lines.slice(1, 3)).toEqual(['  app    http://127.0.0.1:8080', '  admin  http://127.0.0.1:9090/#token=abc']);
});

test('says below the address when the port that the app would have under node is not served', () => {
  const below = (changed: object) => formatBanner({ ...facts, ...changed })[2];
  expect(below({ portVariable: '3000', askedPort: 8080 })).toMatch(/^ +PORT is 3000, .* --port 3000\.$/);
  expect(below({ portVariable: '3000', askedPort: 4000 })).toMatch(/^ +The app asks for port 4000, .* --port 4000\.$/);
  for (const portVariable of ['8080', '', '0', 'socket', '70000'])
    expect(below({ portVariable, askedPort: 8080 })).toMatch(/^ {2}try /);
});

test('says in the banner what fewer copies mean', () => {
  const first = (changed: object) => formatBanner({ ...facts, ...changed })[0];
  expect(first({ nodes: 1 })).toContain(
    '1 node · 1 balancer · one node: when it dies, its sessions wait for the next process',
  );
  expect(first({ store: 'memory' })).toContain('sessions die with their node');
  expect(first({ nodes: 2 })).toContain('sessions survive the death of any node');
});

test('says in the banner how many nodes are still joining, and does not call that a cluster of one', () => {
  const first = (changed: object) => formatBanner({ ...facts, ...changed })[0];
  expect(first({ nodes: 1, wanted: 3 })).toBe(
    'limpet 0.1.0 · 1 of 3 nodes · 1 balancer · sessions survive the death of any node',
  );
  expect(first({ nodes: 2, wanted: 3 })).toContain(
    '2 of 3 nodes · 1 balancer · sessions survive the death of any node',
  );
});

test('suggests commands in the style in which the cluster was started', () => {
  const npm = { npm_lifecycle_event: 'start' };
  expect(suggestCommands({ environment: npm, scripts: ['kill', 'load', 'status'], runDir: null, nodes: 4 })).toEqual(
    facts.tries,
  );
  expect(suggestCommands({ environment: npm, scripts: [], runDir: null, nodes: 4 })[0]).toBe(
    'npx limpet kill n2 --for 20s',
  );
  expect(suggestCommands({ environment: npm, scripts: ['kill'], runDir: '/srv/a b', nodes: 1 })).toEqual([
    "npm run kill -- n1 --run-dir '/srv/a b'",
    "npx limpet status --run-dir '/srv/a b'",
  ]);
  expect(suggestCommands({ environment: {}, scripts: ['kill'], runDir: null, nodes: 4 })).toEqual([
    'npx limpet kill n2 --for 20s',
    'npx limpet status',
  ]);
});

test('prints every figure of a death in one line', () => {
  expect(formatDeath(death)).toBe(
    'n2 died (SIGKILL) · 151 sessions moved to n1 (52), n3 (49) and n4 (50) · users served again after 9 ms · takeover complete after 140 ms · n2 back after 610 ms',
  );
});

test('omits the figures of a death that were not measured', () => {
  const partly = { ...death, took: {}, servedAfterMs: null, copiesAfterMs: null, backAfterMs: null };
  expect(formatDeath({ ...partly, sessions: 1, lost: 1 })).toBe('n2 died (SIGKILL) · 1 session was lost');
  expect(formatDeath({ ...partly, sessions: 0, how: 'exit 1', error: 'Error: no' })).toBe(
    'n2 died (exit 1) · it had no sessions',
  );
  expect(formatDeath({ ...partly, sessions: null, lost: null })).toBe(
    'n2 died (SIGKILL) · its sessions were not counted',
  );
});

test('does not repeat an error that the app has printed', () => {
  expect(formatReason({ reason: 'Error: no database today', shownAs: 'app-error' })).toBe(
    'its own error is shown above',
  );
  expect(formatReason({ reason: 'Error: spawn EAGAIN' })).toBe('Error: spawn EAGAIN');
});

test('prints each figure of a kill on its own line', () => {
  expect(formatKill(death)).toEqual([
    'n2 died (SIGKILL)',
    '  151 sessions moved to n1 (52), n3 (49) and n4 (50)',
    '  detected after             2.3 ms',
    '  buddies promoted after     5 ms',
    '  users served again after   9 ms',
    '  takeover complete after    140 ms',
    '  n2 back after              610 ms',
  ]);
  expect(formatKill({ ...death, copiesAfterMs: null }).join(), 'a store without copies').not.toContain('takeover');
});

test('prints a takeover first if it was complete before the users were served again', () => {
  const late = { ...death, servedAfterMs: 143, copiesAfterMs: 101 };
  for (const text of [formatDeath(late), formatKill(late).join()])
    expect(text).toMatch(/takeover complete after +101 ms.*users served again after +143 ms/);
});

test('speaks of no buddy when the last node is killed, or the store has no session log', () => {
  const alone = { ...death, sessions: 1, took: {}, servedAfterMs: null, copiesAfterMs: null, downMs: 20_000 };
  expect(formatKill({ ...alone, successor: 'next-worker' })).toEqual([
    'n2 died (SIGKILL)',
    '  1 session waits for the next worker',
    '  detected after             2.3 ms',
    '  n2 stays down for          20 s',
  ]);
  expect(formatKill({ ...alone, successor: 'others' }).join()).toMatch(/^(?!.*budd).*1 session stays in the store/);
  expect(formatKill({ ...alone, took: { n4: 1 } })[1]).toBe('  1 session moved to n4');
});

test.each([{}, { n1: 46 }])('does not pass the partial count %o off as the sessions of a dead node', (took) => {
  const partly: DeathReport = { ...death, successor: 'buddies', sessions: 1_277, took, copiesAfterMs: null };
  expect(formatKill(partly)[1]).toBe('  other workers serve its users, who have about 1,277 sessions');
});

test('prints times with a decimal below 10 ms, and in seconds from 10 s', () => {
  expect([0.44, 9, 9.96, 10.4, 9999, 12_345].map(ms)).toEqual([
    '0.4 ms',
    '9 ms',
    '10.0 ms',
    '10 ms',
    '9999 ms',
    '12.3 s',
  ]);
});

test('prints why a node is suspect, and not that it was restarted', () => {
  const up = {
    pid: 10,
    restarts: 0,
    uptimeMs: 0,
    cpu: 0,
    memoryBytes: 0,
    mode: 'ready',
    version: 'v1',
    inFlight: 0,
    givenUp: false,
    sessionShare: 0.031,
    ports: [],
    leaving: false,
    paused: false,
  } as const;
  const sessions = { primary: 0, buddy: 0 };
  const lines = formatStatus({
    ...{
      settled: true,
      sessionLog: null,
      lost: 0,
      lostIsExact: true,
      repository: null,
      tight: null,
      store: 'buddy',
      copies: 2,
      appSessions: { keptIn: 'limpet', warning: null },
      appMemory: [],
      lane: 'auto' as const,
      pools: [],
      versions: [],
      rollout: null,
      ring: [],
      exceptions: 0,
      appFile: null,
      lastDeaths: [],
      lastRecall: null,
      url: '',
      admin: { url: '' },
      supervisor: { pid: 1 },
    },
    view: { term: 1, number: 7 },
    balancers: [],
    nodes: [
      { ...up, id: 'n1', health: 'suspect', sessions, reason: 'its loop has been blocked for 1.4 s' },
      { ...up, id: 'n2', health: 'alive', sessions, reason: null },
    ],
  });
  expect(lines).toContain('n1 is suspect: its loop has been blocked for 1.4 s');
});

test('prints below the table why a node is down', () => {
  const up = {
    id: 'n1',
    pid: 10,
    restarts: 0,
    uptimeMs: 200_000,
    cpu: 0.12,
    memoryBytes: 2 ** 26,
    health: 'alive',
    mode: 'ready',
    version: 'v1',
    inFlight: 0,
    sessionShare: 0,
    leaving: false,
    paused: false,
  } as const;
  const facts = {
    settled: false,
    sessionLog: null,
    lost: 0,
    lostIsExact: true,
    repository: { refused: 12, restored: 1, lost: 0 },
    tight: { dies: 'n2', survivor: 'n1', cpu: 0.914 },
    store: 'buddy',
    copies: 2,
    appSessions: { keptIn: 'limpet', warning: null },
    appMemory: [],
    lane: 'careful',
    pools: [],
    versions: [],
    rollout: null,
    ring: [],
    exceptions: 0,
    appFile: null,
    lastRecall: null,
    lastDeaths: [{ ...death, at: Date.now() - 7_300_000 }],
  } as const;
  const lines = formatStatus({
    ...facts,
    view: { term: 1, number: 7 },
    url: 'http://127.0.0.1:8080',
    admin: { url: 'http://127.0.0.1:9090' },
    supervisor: { pid: 1 },
    balancers: [{ id: 'b1', pid: 2 }],
    nodes: [
      {
        ...up,
        sessionShare: 0.5,
        sessions: { primary: 12, buddy: 3 },
        reason: null,
        givenUp: false,
        ports: ['9464 is 127.0.0.1:40001'],
      },
      {
        ...up,
        id: 'n2',
        pid: null,
        restarts: 4,
        uptimeMs: null,
        memoryBytes: 0,
        health: 'dead',
        sessions: { primary: 0, buddy: 0 },
        reason: 'exit 1',
        givenUp: true,
        ports: [],
      },
    ],
  });
  expect(
    lines.join('\n'),
  ).toBe(`app http://127.0.0.1:8080   admin http://127.0.0.1:9090 (with the token: limpet dashboard)
sessions are moving · supervisor pid 1 · b1 pid 2 · Node's HTTP parser (--lane careful)

node  pid  status  uptime  restarts  cpu   memory  sessions  in flight
n1    10   alive   3 min   0         12 %  64 MiB  -         0
n2    -    failed  -       4         -     -       -         0
n2 stays down: exit 1
last failure: n2 died 2 h ago (SIGKILL)
n1: 9464 is 127.0.0.1:40001
n1: sessions take 50 % of its memory; limpet sessions --top lists the largest; lower --idle or add nodes
buddy, since the supervisor started: 12 requests failed, 1 session restored after the store lost data
if n2 died now, n1 would need 91 % of a processor core; add nodes to share the load
one node: when it dies, its sessions wait for the next process`);
});

test('escapes control sequences in the output and the error of an app', () => {
  const text = '\x1b[2J\x1b[31mall is lost\nn9 forged';
  const shown = '\\u001b[2Jall is lost\\u000an9 forged';
  const screen = {
    columns: () => 200,
    paint: (_: unknown, it: string) => it,
    canRedraw: true,
  };
  expect(formatOutput('n1', text, screen)).toBe(`n1 ${shown}`);
  const written: string[] = [];
  const writer = { write: (line: string) => written.push(line), flush: async () => {} };
  const log = openPrettyLog(
    writer as never,
    screen,
    {} as never,
    () => 0,
    (url) => url,
  );
  log.event({ kind: 'output', node: 'n1', line: text });
  log.event({ kind: 'start-failed', node: 'n1', incarnation: 1, reason: text, retryMs: 100 });
  log.event({ kind: 'operation', change: 'version', node: null, message: text });
  expect(written).toEqual([`n1 ${shown}\n`, `n1 did not start: ${shown}; next try in 100 ms\n`, `${shown}\n`]);
});

test('prints when a paused node will be killed, and when a resumed one was', () => {
  const n1 = { id: 'n1', paused: false, health: 'alive', incarnation: 1 } as const;
  const n2 = { ...n1, id: 'n2' };
  const status = { nodes: [n1, n2], ring: ['n1', 'n2'], store: 'buddy', copies: 2, appMemory: [], lastDeaths: [] };
  expect(formatPause('n2', status)).toContain('killed in about 3 s and restarted');
  expect(formatPause('n2', { ...status, store: 'sealed' })).toContain('about 3 s');
  expect(formatPause('n2', { ...status, store: 'memory' })).toContain('30 s and lose its sessions');
  expect(formatPause('n2', { ...status, ring: ['n2'] })).toContain('will not be killed');
  const paused = { ...status, nodes: [{ ...n1, paused: true }, n2] };
  expect(formatPause('n2', paused)).toContain('no node is killed');
  expect(formatResume('n1', paused)).toBe('n1 is resumed');
  const lastDeaths = [{ ...death, at: Date.now() - 7_300_000 }];
  const resumeAt = (incarnation: number) =>
    formatResume('n2', { ...status, nodes: [{ ...n2, incarnation }], lastDeaths });
  expect(resumeAt(2)).toBe('n2 is not paused: it died 2 h ago (SIGKILL) and was restarted');
  expect(resumeAt(3)).toBe('n2 is not paused');
});
