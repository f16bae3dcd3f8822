import { expect, onTestFinished, test, vi } from 'vitest';
import { ConnectionBudget } from '../connection-budget.ts';
import { connectionWaitMs, lookMs } from '../limits.ts';
import { WorkerPool } from './worker-pool.ts';

test.each([
  ['/a b', ['Host', 'a']],
  ['/a\r\nX: 1', ['Host', 'a']],
  ['/\u010a', ['Host', 'a']],
  ['/', ['Host', 'a\r\nX: 1']],
  ['/', ['Host', 'a', 'X', 'a\u010d\u010aY: 1']],
  ['/', ['Host', 'a', 'X: 1\r\nY', '1']],
  ['/', ['Host', 'a', 'X', 'a\0']],
])('fast lane: a head that could end a line early, %j %j: refused before a connection is made', (path, headers) => {
  const pool = new WorkerPool('/nowhere', new ConnectionBudget());
  const dispatch = () => pool.dispatch({ method: 'GET', path, headers: [...headers], body: null }, {});
  expect(dispatch).toThrow('the request cannot be written');
});

test('fast lane: others hold all connections, and this node has none: a request waits for as long as it may, and is refused', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const budget = new ConnectionBudget(() => 1);
  budget.take();
  const errors: unknown[] = [];
  new WorkerPool('/nowhere', budget).dispatch(
    { method: 'GET', path: '/', headers: ['Host', 'a'], body: null },
    { onResponseError: (_, error) => errors.push(error) },
  );
  vi.advanceTimersByTime(connectionWaitMs);
  expect([errors.length, budget.isAwaited]).toEqual([0, true]);
  vi.advanceTimersByTime(2 * lookMs);
  expect(errors).toEqual([expect.objectContaining({ code: 'LIMPET_NONE_FREE' })]);
  expect([budget.isAwaited, vi.getTimerCount()]).toEqual([false, 0]);
});
