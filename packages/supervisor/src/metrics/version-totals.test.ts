import { expect, test } from 'vitest';
import type { NodeSlot } from '../rules/operations/nodes.ts';
import { noTraffic } from './traffic.ts';
import { VersionTotals, versionFiguresOf } from './version-totals.ts';

/** `n1` runs v1, and `n2` the version that the test gives. */
function totalsOf() {
  const counted: Record<string, { requests: number; errors: number }> = {};
  const totals = new VersionTotals({
    nodeTraffic: (node) => {
      const { requests = 0, errors = 0 } = counted[node] ?? {};
      return { ...noTraffic, requests, errors, buckets: [requests] };
    },
  });
  const look = (second: string) => totals.sample([slot('n1', 'v1'), slot('n2', second)] as unknown as NodeSlot[]);
  return { totals, counted, look };
}
const slot = (id: string, name: string, everReady = true) => ({ id, version: { name }, restarts: { everReady } });

test('counts requests for the version that the node ran when they came', () => {
  const { totals, counted, look } = totalsOf();
  counted.n2 = { requests: 10, errors: 1 };
  look('v2');
  counted.n2 = { requests: 30, errors: 1 };
  look('v3');
  expect(totals.of('v2')).toMatchObject({ requests: 10, errors: 1 });
  expect(versionFiguresOf(totals.of('v3'))).toMatchObject({ requests: 20, errors: 0, latencyMs: { p50: 0.25 } });
  expect(versionFiguresOf(totals.of('v1'))).toEqual({ requests: 0, errors: 0, latencyMs: null });
});

test.each([
  ['that still runs', false, 30],
  ['that was removed', true, 0],
])(
  'counts no late report of an ended node for the next node of that name, with a version %s',
  (_, isRemoved, total) => {
    const { totals, counted, look } = totalsOf();
    counted.n2 = { requests: 10, errors: 0 };
    look('v2');
    totals.sample([]);
    if (isRemoved) totals.forget('v2');
    counted.n2 = { requests: 30, errors: 20 };
    totals.sample([slot('n2', 'v3', false)] as unknown as NodeSlot[]);
    counted.n2 = { requests: 31, errors: 20 };
    look('v3');
    expect(totals.of('v3')).toMatchObject({ requests: 1, errors: 0 });
    expect(totals.of('v2').requests).toBe(total);
  },
);
