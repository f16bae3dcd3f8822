import { expect, test } from 'vitest';
import { formatReport, type LoadResult, newCounters } from './report.ts';

const resultWith = (uncertain: number): LoadResult => ({
  url: 'http://127.0.0.1:8080',
  sessions: 1,
  connections: 1,
  seconds: 1,
  lastResponseAt: 0,
  requestsPerSecond: 100,
  latencyMs: { p50: 1, p99: 2 },
  table: '',
  tally: { ...newCounters(), requests: 100, checked: 1, non2xx: uncertain, uncertain },
});

test('explains the failed requests of a kill on a system that cannot prove a POST unread', () => {
  expect(formatReport(resultWith(7), 'darwin')).toContain('Only Linux proves');
  expect(formatReport(resultWith(0), 'darwin')).not.toContain('Linux');
  expect(formatReport(resultWith(7), 'linux')).not.toContain('Linux');
});
