import { expect, test } from 'vitest';
import { judgeRecentRequests } from './recent-requests.ts';

type Span = readonly [points: number, requests: number, errors: number];

/** Spans of points that are `everyMs` apart, each with so many requests and errors. */
function judge(everyMs: number, ...spans: readonly Span[]) {
  const counts = [[1, 0, 0] as const, ...spans].flatMap((span) => Array<Span>(span[0]).fill(span));
  const points = counts.map(([, requests, errors], index) => {
    const [requestsPerSecond, errorsPerSecond] = [(1_000 * requests) / everyMs, (1_000 * errors) / everyMs];
    return {
      at: index * everyMs,
      total: { requestsPerSecond, errorsPerSecond, clientErrorsPerSecond: 0, latencyMs: null },
    };
  });
  return judgeRecentRequests(points);
}

test('a busy site fails as soon as its last seconds have, and recovers as quickly', () => {
  expect(judge(1_000, [300, 100, 0], [4, 100, 100])).toEqual({ failingForMs: null });
  expect(judge(1_000, [300, 100, 0], [6, 100, 100])).toEqual({ failingForMs: 5_000 });
  expect(judge(1_000, [300, 100, 0], [150, 100, 60])).toEqual({ failingForMs: 149_000 });
  expect(judge(1_000, [300, 100, 100], [6, 100, 0])).toEqual({ failingForMs: null });
});

test('half of the requests are not most of them', () => {
  expect(judge(1_000, [300, 100, 50])).toEqual({ failingForMs: null });
});

test('a few errors are no verdict, but those of a monitor that asks once a minute are', () => {
  expect(judge(10_000, [3, 1, 1], [20, 0, 0])).toBeNull();
  expect(judge(60_000, [5, 1, 1])).toEqual({ failingForMs: 240_000 });
});

test('the time without requests after a burst of errors does not count as failing', () => {
  expect(judge(10_000, [1, 50, 50], [40, 0, 0])).toEqual({ failingForMs: 0 });
});

test('without requests nothing is known, and one success is enough for a site that has had no error', () => {
  expect(judge(10_000, [20, 0, 0])).toBeNull();
  expect(judge(10_000, [1, 1, 0])).toEqual({ failingForMs: null });
});
