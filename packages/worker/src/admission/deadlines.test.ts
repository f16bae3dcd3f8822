import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Deadlines } from './deadlines.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

test('fires each deadline at its time, and none that was cancelled', () => {
  const deadlines = new Deadlines();
  const late: string[] = [];
  deadlines.add(500, () => late.push('long'));
  deadlines.add(0, () => late.push('none'));
  const over = deadlines.add(100, () => late.push('over'));
  deadlines.add(100, () => late.push('short'));
  vi.advanceTimersByTime(99);
  expect(late).toEqual(['none']);
  deadlines.cancel(over);
  vi.advanceTimersByTime(21);
  expect(late).toEqual(['none', 'short']);
  vi.advanceTimersByTime(1_000);
  expect(late).toEqual(['none', 'short', 'long']);
  expect(vi.getTimerCount()).toBe(0);
});

test('lets a deadline cancel another that is due, and add a new one', () => {
  const deadlines = new Deadlines();
  const late: string[] = [];
  deadlines.add(5, () => {
    late.push('first');
    deadlines.cancel(other);
    deadlines.add(5, () => late.push('new'));
  });
  const other = deadlines.add(10, () => late.push('other'));
  vi.advanceTimersByTime(1_000);
  expect(late).toEqual(['first', 'new']);
});

test('fires the other deadlines when one callback throws', () => {
  const deadlines = new Deadlines();
  const late: string[] = [];
  deadlines.add(5, () => {
    throw new Error('no');
  });
  deadlines.add(5, () => late.push('other'));
  expect(() => vi.advanceTimersByTime(21)).toThrow('no');
  vi.advanceTimersByTime(21);
  expect(late).toEqual(['other']);
});
