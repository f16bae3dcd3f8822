import { expect, test } from 'vitest';
import { decidePoolRetry, type PoolRetryInput } from './pool-retry.ts';

const attempted = (fields: Partial<PoolRetryInput>): PoolRetryInput => ({
  method: 'GET',
  hasWholeBody: true,
  end: { kind: 'unsent' },
  runs: 0,
  unsent: 0,
  addresses: 2,
  prior: null,
  ...fields,
});
const broken = { kind: 'broken', back: 'nothing', out: false } as const;

test('tries other upstreams for any method that was not sent, then pauses, then responds with 503', () => {
  const post = (unsent: number) => decidePoolRetry(attempted({ method: 'POST', unsent }));
  expect(post(1)).toEqual({ kind: 'again', prior: null, pause: false });
  expect(post(2)).toEqual({ kind: 'again', prior: null, pause: true });
  expect(post(7)).toEqual({ kind: 'again', prior: null, pause: true });
  expect(post(8)).toEqual({ kind: 'respond', outcome: 'not-executed', status: 503 });
});

test('retries a GET once when its connection breaks, and never a POST', () => {
  expect(decidePoolRetry(attempted({ end: broken, runs: 1 }))).toEqual({
    kind: 'again',
    prior: 'nothing',
    pause: false,
  });
  const second = decidePoolRetry(attempted({ end: broken, runs: 2, prior: 'nothing' }));
  expect(second).toEqual({ kind: 'respond', outcome: 'unknown', status: 502 });
  const post = decidePoolRetry(attempted({ method: 'POST', end: broken, runs: 1 }));
  expect(post).toEqual({ kind: 'respond', outcome: 'unknown', status: 502 });
});

test('reports a request as executed if a head came back before the break', () => {
  const end = { ...broken, back: 'head' } as const;
  const post = decidePoolRetry(attempted({ method: 'POST', end, runs: 1 }));
  expect(post).toEqual({ kind: 'respond', outcome: 'executed', status: 502 });
});

test('never reports a PUT that broke off as not executed', () => {
  const put = decidePoolRetry(attempted({ method: 'PUT', runs: 1, unsent: 8, prior: 'nothing' }));
  expect(put).toEqual({ kind: 'respond', outcome: 'unknown', status: 502 });
});

test('aborts a response that has begun, does not retry without the body, and responds to a timeout with 504', () => {
  expect(decidePoolRetry(attempted({ end: { ...broken, out: true }, runs: 1 }))).toEqual({ kind: 'cut' });
  expect(decidePoolRetry(attempted({ end: broken, runs: 1, hasWholeBody: false }))).toMatchObject({ kind: 'respond' });
  const late = decidePoolRetry(attempted({ end: { kind: 'late', mayMove: false }, runs: 1 }));
  expect(late).toEqual({ kind: 'respond', outcome: 'unknown', status: 504 });
  const odd = decidePoolRetry(attempted({ end: { kind: 'malformed' }, runs: 1 }));
  expect(odd).toEqual({ kind: 'respond', outcome: 'unknown', status: 502 });
});

test('retries only a safe method after a timeout, and only once', () => {
  const after = (method: string, runs: number) =>
    decidePoolRetry(attempted({ method, runs, end: { kind: 'late', mayMove: true } })).kind;
  expect([after('GET', 1), after('GET', 2), after('PUT', 1), after('POST', 1)]).toEqual([
    'again',
    'respond',
    'respond',
    'respond',
  ]);
});
