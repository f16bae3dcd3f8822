import { findUpstream } from '@limpet/cli-base/line/flag-values';
import type { PoolStatus, UpstreamStatus } from '@limpet/supervisor';
import { expect, test } from 'vitest';
import { describeDrain, formatPools, formatPoolVersions, formatVersions } from './format-pools.ts';

const requests = { served: 120, errors: 2, refused: 1, broken: 0, late: 0 };
const upstream: UpstreamStatus = {
  ...{
    name: 'n1',
    url: 'http://127.0.0.1:8081',
    version: 'main',
    addresses: ['127.0.0.1:8081'],
    health: 'up',
    mode: 'serve',
  },
  warmth: 1,
  weight: 2,
  inFlight: 3,
  requestsMax: null,
  users: 40,
  requests,
  moved: 0,
  reason: null,
  drain: null,
  backup: false,
  latencyMs: null,
  lastFailure: null,
  statusClasses: { '1xx': 0, '2xx': 0, '3xx': 0, '4xx': 0, '5xx': 0 },
};
const drain = { from: 300, leftMs: 1_500_000, etaMs: 720_000 };

const poolOf = (upstreams: readonly UpstreamStatus[]): PoolStatus => ({
  name: 'shop',
  hosts: [],
  paths: [],
  versions: [],
  upstreams,
});

test('prints a table for each pool, with its problems and drains below', () => {
  const down = { ...upstream, health: 'down', addresses: ['a:1', 'b:1'], reason: 'connection refused' } as const;
  const lines = formatPools([
    poolOf([
      upstream,
      { ...down, name: 'n2' },
      { ...upstream, name: 'n3', warmth: 0, reason: '5 of the last 6 requests failed', requestsMax: 8 },
      { ...upstream, name: 'n4', mode: 'drain', drain },
      { ...upstream, name: 'n5', mode: 'off', drain },
    ]),
  ]);
  expect(lines.join('\n')).toBe(`
pool shop · any host, any path
upstream  health  mode   weight  users  in flight  requests  failed  address
n1        up      serve  2       40     3          123       3       127.0.0.1:8081
n2        down    serve  2       40     3          123       3       2 of http://127.0.0.1:8081
n3        up      serve  2 × 0   40     3 of 8     123       3       127.0.0.1:8081
n4        up      drain  2       40     3          123       3       127.0.0.1:8081
n5        up      off    2       40     3          123       3       127.0.0.1:8081
n2 is down: connection refused
n3 gets no new users for now: 5 of the last 6 requests failed
n4: 40 of 300 users left, about 12 min, 25 min at most
n5 is drained: it gets no requests until limpet undrain n5`);
});

test("prints the shares of a pool's versions, and gives the rest to the main one", () => {
  const latencyMs = { p50: 3, p99: 20 };
  const versions = [
    { name: 'main', share: null, upstreams: ['n1', 'n2'], users: 950, requests: 9_000, errors: 2, latencyMs },
    { name: 'v2', share: 5, upstreams: ['c1'], users: 50, requests: 0, errors: 0, latencyMs: null },
  ];
  const canary = { ...upstream, name: 'c1', version: 'v2' };
  expect(formatPoolVersions({ ...poolOf([upstream, { ...canary, mode: 'off' }]), versions })[2]).toContain(
    'not served',
  );
  expect(formatPoolVersions({ ...poolOf([upstream, canary]), versions }).join('\n')).toBe(
    `
version    new users  upstreams  users  requests  failed  median  p99
shop/main  95 %       n1 n2      950    9000      2       3 ms    20 ms
shop/v2    5 %        c1         50     0         0       -       -`.trim(),
  );
});

test('prints only the deadline of a drain that no user has left yet', () => {
  expect(describeDrain('n1', 1, { from: 1, leftMs: 5_000, etaMs: 5_000 })).toBe('n1: 1 user left, 5000 ms at most');
  expect(describeDrain('n1', 0, { from: 0, leftMs: 5_000, etaMs: 5_000 })).toBe(
    'n1: no user seen lately, earlier ones may come back for 5000 ms',
  );
});

test('prefers a node to an upstream of the same name, which is then addressed by its pool', () => {
  const status = { nodes: [{ id: 'n1' }], pools: [poolOf([upstream])] } as unknown as Parameters<
    typeof findUpstream
  >[0];
  expect(findUpstream(status, 'n1')).toBeNull();
  expect(findUpstream(status, 'shop/n1')).toBe(upstream);
  expect(findUpstream({ ...status, nodes: [] }, 'n1')).toBe(upstream);
});

test.each([
  [['n1', 'n2'], /v1 +50 % .*v2 +50 % +n2/],
  [['n1'], /v1 +100 % .*v2 +0 % \(50 % not served\)/],
  [['n2'], /v1 +0 % .*v2 +100 %/],
])('gives new users only to the versions that have a node in service: %s', (ring, expected) => {
  const figures = { sessions: 0, requests: 0, errors: 0, latencyMs: null, keptUntilMs: null };
  const versions = [
    { name: 'v1', share: null, nodes: ['n1'], ...figures },
    { name: 'v2', share: 50, nodes: ['n2'], ...figures },
  ];
  const counted = { settled: true, store: 'buddy', appSessions: null, nodes: [{ sessions: { primary: 1, buddy: 0 } }] };
  expect(formatVersions({ ...counted, versions, ring, rollout: null, exceptions: 0 }).join(' ')).toMatch(expected);
});
