import { confirmMs } from '@limpet/core';
import { Pace, quietTurnMs } from '@limpet/system';
import { afterEach, expect, test, vi } from 'vitest';
import { BalancerWatch } from './balancer-watch.ts';
import type { ProcessEnvironment } from './environment.ts';
import type { RunningChild } from './running-child.ts';

afterEach(() => void vi.useRealTimers());

test.each([
  ['has had a request lately', true, confirmMs],
  ['has had no request', false, quietTurnMs + confirmMs],
])('suspects a silent balancer of a quiet cluster that %s', (_, isServing, afterMs) => {
  vi.useFakeTimers();
  const pace = new Pace();
  pace.setQuiet(true);
  const environment = { pace, options: { hangKillMs: 30_000 } } as ProcessEnvironment;
  const watch = new BalancerWatch(environment, { dead: false, pid: process.pid } as RunningChild);
  watch.heard(isServing);
  vi.advanceTimersByTime(afterMs - 1);
  expect(watch.isSuspect).toBe(false);
  vi.advanceTimersByTime(1);
  expect([watch.isSuspect, pace.isQuiet]).toEqual([true, false]);
});
