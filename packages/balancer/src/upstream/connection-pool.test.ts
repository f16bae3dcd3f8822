import { expect, onTestFinished, test, vi } from 'vitest';
import { HeaderLines } from '../http/header-lines.ts';
import { ConnectionBudget } from '../limits/concurrency.ts';
import { checkMs, connectionWaitMs } from '../limits/limits.ts';
import { ConnectionPool } from './connection-pool.ts';

/** Sends a GET through a new pool. Returns the list to which its errors are added. */
function send(budget: ConnectionBudget, path: string, [, host = '', ...lines]: readonly string[]): readonly Error[] {
  const errors: Error[] = [];
  const pool = new ConnectionPool(
    { origin: new URL('http://worker'), socketPath: '/nowhere', tls: null, connectMs: 1, idleMs: 1, isExternal: false },
    budget,
  );
  const handler = {
    started() {},
    head() {},
    data() {},
    end() {},
    threw() {},
    failed: (error: Error) => errors.push(error),
  };
  const head = { method: 'GET', path, host, lines: HeaderLines.ofList(lines) };
  pool.send({ head, requestId: null, lastLines: '', body: Buffer.alloc(0), timeoutMs: 0, handler });
  return errors;
}

test.each([
  ['/a b', ['Host', 'a']],
  ['/a\r\nX: 1', ['Host', 'a']],
  ['/\u010a', ['Host', 'a']],
  ['/', ['Host', 'a\r\nX: 1']],
  ['/', ['Host', 'a', 'X', 'a\u010d\u010aY: 1']],
  ['/', ['Host', 'a', 'X: 1\r\nY', '1']],
  ['/', ['Host', 'a', 'X', 'a\0']],
])('refuses a head that could end a line early before it connects: %j %j', (path, headers) => {
  expect(() => send(new ConnectionBudget(), path, headers)).toThrow('the head cannot be written');
});

test('refuses a request after its wait when other nodes hold all connections', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const budget = new ConnectionBudget(() => 1);
  budget.tryAcquire();
  const errors = send(budget, '/', ['Host', 'a']);
  vi.advanceTimersByTime(connectionWaitMs);
  expect([errors.length, budget.isAwaited]).toEqual([0, true]);
  vi.advanceTimersByTime(2 * checkMs);
  expect(errors).toEqual([expect.objectContaining({ code: 'LIMPET_NONE_FREE' })]);
  expect([budget.isAwaited, vi.getTimerCount()]).toEqual([false, 0]);
});
