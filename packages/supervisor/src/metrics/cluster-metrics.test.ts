import type { NodeCounters, ProcessUsage } from '@limpet/core';
import { expect, test } from 'vitest';
import { ClusterMetrics, Peak } from './cluster-metrics.ts';

const use: ProcessUsage = { cpuMs: 1_500, memoryBytes: 1e7, loopLagMs: 3 };
const tally = (node: string, fast: number, careful: number, more: Partial<NodeCounters> = {}): NodeCounters => ({
  node,
  inFlight: 0,
  tunnels: 0,
  codes: [[200, fast, careful]],
  retries: 0,
  failovers: 0,
  exceptions: 0,
  droppedWrites: 0,
  queueWait: { counts: [], sum: 0 },
  queueRefusals: 0,
  maintenanceRefusals: 0,
  latency: { counts: [fast, careful], sum: fast + careful },
  ...more,
});
const open = (): ClusterMetrics => new ClusterMetrics();

test('keeps the counts of a restarted balancer, and does not count them twice', () => {
  const figures = open();
  figures.balancer('b1', 1, use, [tally('n1', 5, 0)]);
  figures.balancer('b1', 1, use, [tally('n1', 10, 1, { inFlight: 4 })]);
  figures.balancer('b2', 1, use, [tally('n1', 100, 0, { inFlight: 2 }), tally('n2', 7, 0)]);
  expect(figures.nodeTraffic('n1')).toMatchObject({ requests: 111, inFlight: 6 });
  figures.ended('b1');
  expect(figures.nodeTraffic('n1')).toMatchObject({ requests: 111, inFlight: 2 });
  figures.balancer('b1', 2, use, [tally('n1', 1, 0, { codes: [[502, 1, 0]] })]);
  expect(figures.nodeTraffic('n1')).toMatchObject({ requests: 112, errors: 1 });
  expect(figures.nodeTraffic('n1').buckets).toEqual([111, 1]);
  expect([figures.balancerRequests('b1'), figures.balancerRequests('b2')]).toEqual([12, 107]);
  expect(figures.nodeTraffic('n3')).toMatchObject({ requests: 0, buckets: [] });
});

test('reports the resources of a process only while it runs', () => {
  const figures = open();
  figures.balancer('b1', 1, use, []);
  expect(figures.process('b1')).toEqual({ cpuSeconds: 1.5, memoryBytes: 1e7, loopLagMs: 3 });
  figures.ended('b1');
  expect(figures.process('b1')).toBeNull();
});

test('shows a peak for at least 15 s and less than 30 s', () => {
  const peak = new Peak();
  peak.record(1, 0);
  peak.record(500, 14_000);
  peak.record(2, 16_000);
  expect(peak.read(29_000)).toBe(500);
  expect(peak.read(31_500)).toBe(2);
  expect(peak.read(90_000)).toBe(0);
});
