import type { NodeCounters } from '@limpet/core';
import { expect, test } from 'vitest';
import type { NodeSlot } from '../rules/operations/nodes.ts';
import { noTraffic } from './traffic.ts';
import { VersionTotals } from './version-totals.ts';

/** `n1` runs v1, and `n2` the version that the test gives. */
function totalsOf() {
  const counted: Record<string, { requests: number; errors: number }> = {};
  const totals = new VersionTotals({
    nodeTraffic: (node) => {
      const { requests = 0, errors = 0 } = counted[node] ?? {};
      return { ...noTraffic, requests, errors, buckets: [requests] };
    },
  });
  const look = (second: string, nowMs: number) =>
    totals.sample([slot('n1', 'v1'), slot('n2', second)] as unknown as NodeSlot[], nowMs);
  return { totals, counted, look };
}
const slot = (id: string, name: string, everReady = true) => ({ id, version: { name }, restarts: { everReady } });

test('counts requests for the version that the node ran when they came', () => {
  const { totals, counted, look } = totalsOf();
  counted.n2 = { requests: 10, errors: 1 };
  look('v2', 0);
  counted.n2 = { requests: 30, errors: 1 };
  look('v3', 100);
  expect(totals.of('v2')).toMatchObject({ requests: 10, errors: 1 });
  expect(totals.of('v3')).toMatchObject({ requests: 20, errors: 0, latencyMs: { p50: 0.25 } });
  expect(totals.of('v1')).toEqual({ requests: 0, errors: 0, latencyMs: null });
});

test.each([
  ['that still runs', false, 30],
  ['that was removed', true, 0],
])(
  'counts no late report of an ended node for the next node of that name, with a version %s',
  (_, isRemoved, total) => {
    const { totals, counted, look } = totalsOf();
    counted.n2 = { requests: 10, errors: 0 };
    look('v2', 0);
    totals.sample([], 250);
    if (isRemoved) totals.forget('v2');
    counted.n2 = { requests: 30, errors: 20 };
    totals.sample([slot('n2', 'v3', false)] as unknown as NodeSlot[], 500);
    counted.n2 = { requests: 31, errors: 20 };
    look('v3', 750);
    expect(totals.of('v3')).toMatchObject({ requests: 1, errors: 0 });
    expect(totals.of('v2').requests).toBe(total);
  },
);

test('fails a version only for many recent errors above its limit', () => {
  const { totals, counted, look } = totalsOf();
  const failure = (errorsMax: number | null) => totals.failureOf({ name: 'v2', errorsMax });
  look('v2', 0);
  counted.n2 = { requests: 19, errors: 19 };
  look('v2', 250);
  expect(failure(5)).toBeNull();
  counted.n2 = { requests: 40, errors: 21 };
  look('v2', 500);
  expect(failure(5)).toBe('21 of its last 40 requests failed, more than 5 %');
  expect([failure(60), failure(null)]).toEqual([null, null]);
  counted.n2 = { requests: 100, errors: 21 };
  look('v2', 10_400);
  look('v2', 20_300);
  expect(failure(5)).toBeNull();
});

test('reads the first report of an inherited balancer whose release lacks the newer counters', () => {
  const { totals, counted, look } = totalsOf();
  const report = { node: 'n1', codes: [[200, 10, 0]], latency: { counts: [10], sum: 1 }, retries: 0, failovers: 0 };
  totals.inheritBalancer('b1', 1);
  totals.skipInherited('b1', 1, [report as unknown as NodeCounters]);
  counted.n1 = { requests: 12, errors: 0 };
  look('v2', 0);
  expect(totals.of('v1').requests).toBe(2);
});

test.each([
  [{ requests: 3, errors: 3 }, 5, 'all its 3 requests have failed'],
  [{ requests: 1, errors: 1 }, 5, 'its only request has failed'],
  [{ requests: 3, errors: 2 }, 5, null],
  [{ requests: 0, errors: 0 }, 5, null],
  [{ requests: 3, errors: 3 }, 100, null],
])('has this doubt about a version with %j, of which %d %% may fail: %s', (counts, errorsMax, doubt) => {
  const { totals, counted, look } = totalsOf();
  counted.n2 = counts;
  look('v2', 0);
  look('v2', 60_000);
  expect(totals.doubtOf({ name: 'v2', errorsMax })).toBe(doubt);
});
